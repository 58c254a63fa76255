import java.net.URI;
import java.nio.file.Files;
import java.nio.file.Paths;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/** Writes the local files `first` and `second` to /log with hsync, and pauses between them. It prints what `pausing_writer.py` prints. */
public class PausingWriter {
    public static void main(String[] arguments) throws Exception {
        Path path = new Path("/log");
        boolean appends = arguments[1].equals("append");
        try (FileSystem files = FileSystem.get(URI.create(arguments[0]), new Configuration());
             FSDataOutputStream out = appends ? files.append(path) : files.create(path)) {
            writeAndSync(out, "first");
            System.out.println("paused");
            System.in.read();
            writeAndSync(out, "second");
        }
    }

    static void writeAndSync(FSDataOutputStream out, String piece) throws Exception {
        out.write(Files.readAllBytes(Paths.get(piece)));
        out.hsync();
        System.out.println("synced");
    }
}
