import java.io.BufferedReader;
import java.io.InputStreamReader;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.FsShell;
import org.apache.hadoop.util.ToolRunner;

/** Runs Hadoop's shell once for each line of input, whose words have tabs between them. A JVM for each command would take minutes. */
public class Shell {
    public static void main(String[] arguments) throws Exception {
        BufferedReader lines = new BufferedReader(new InputStreamReader(System.in, "UTF-8"));
        for (String line; (line = lines.readLine()) != null; ) {
            int status = ToolRunner.run(new Configuration(), new FsShell(), line.split("\t"));
            FileSystem.closeAll(); // or the next command would have the options of this one
            System.out.println("\n\0" + status);
        }
    }
}
