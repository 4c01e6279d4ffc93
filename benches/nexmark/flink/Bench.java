// Runs a script that ends with an INSERT on Flink: Bench SCRIPT PARALLELISM TEMPORARY_DIRECTORY
//
// Prints the number of events so far ten times a second, then "done". The driver measures the process from outside,
// so it stays until its input is closed.

import java.nio.file.Files;
import java.nio.file.Path;
import org.apache.flink.table.api.TableResult;

public final class Bench {
    public static void main(String[] args) {
        try {
            System.setProperty("java.io.tmpdir", args[2]);
            int parallelism = Integer.parseInt(args[1]);
            SqlSession session = new SqlSession(SqlSession.startCluster(parallelism, parallelism + "g"));
            TableResult last = null;
            for (String sql : SqlSession.statements(Files.readString(Path.of(args[0])))) {
                last = session.execute(sql);
            }
            var job = last.getJobClient().orElseThrow().getJobExecutionResult();
            while (!job.isDone() && !System.out.checkError()) {
                Thread.sleep(100);
                System.out.println(NexmarkTable.EMITTED.sum() / Math.max(1, NexmarkTable.READERS.sum() / parallelism));
            }
            job.getNow(null);
            System.out.println("done");
            System.in.read();
            System.exit(0);
        } catch (Throwable error) {
            error.printStackTrace();
            System.exit(1);
        }
    }
}
