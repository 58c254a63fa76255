import java.net.URI;
import java.util.Arrays;
import org.apache.hadoop.conf.Configuration;
import org.apache.hadoop.fs.FSDataInputStream;
import org.apache.hadoop.fs.FSDataOutputStream;
import org.apache.hadoop.fs.FileSystem;
import org.apache.hadoop.fs.Path;

/** Writes a file piece by piece with hflush, says how many it has written, and at the end whether all of them are there. */
public class Flushing {
    public static void main(String[] arguments) throws Exception {
        Configuration settings = new Configuration();
        settings.set("dfs.replication", "3");
        settings.set("dfs.client.block.write.replace-datanode-on-failure.policy", arguments[1]);
        FileSystem files = FileSystem.get(URI.create(arguments[0]), settings);
        Path path = new Path("/flushed");
        byte[] piece = new byte[100_000];
        for (int i = 0; i < piece.length; i++) piece[i] = (byte) (i * 31 + i / 256);
        int count = 40;
        try (FSDataOutputStream out = files.create(path)) {
            for (int i = 0; i < count; i++) {
                out.write(piece);
                out.writeInt(i);
                out.hflush();
                System.out.println(i);
                if (i == 5) System.in.read(); // the test kills a DataNode, and then closes our input
            }
        }
        try (FSDataInputStream in = files.open(path)) {
            byte[] found = new byte[piece.length];
            for (int i = 0; i < count; i++) {
                in.readFully(found);
                if (!Arrays.equals(found, piece) || in.readInt() != i) throw new IllegalStateException("piece " + i + " is another");
            }
            if (in.read() != -1) throw new IllegalStateException("there is more than was written");
        }
        System.out.println("all there");
    }
}
