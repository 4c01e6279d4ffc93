// A SQL session on a mini cluster that all its jobs share, since starting a cluster costs more than a small job.

import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.regex.Matcher;
import java.util.regex.Pattern;
import java.util.stream.Stream;
import org.apache.flink.configuration.Configuration;
import org.apache.flink.core.execution.PipelineExecutor;
import org.apache.flink.core.execution.PipelineExecutorFactory;
import org.apache.flink.core.execution.PipelineExecutorServiceLoader;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.runtime.minicluster.MiniClusterConfiguration;
import org.apache.flink.runtime.minicluster.MiniClusterJobClient;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.streaming.api.graph.StreamGraph;
import org.apache.flink.table.api.EnvironmentSettings;
import org.apache.flink.table.api.TableEnvironment;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.api.bridge.java.StreamTableEnvironment;

final class SqlSession implements PipelineExecutorServiceLoader, PipelineExecutorFactory {
    private static final Pattern SET = Pattern.compile("(?i)SET\\s+'([^']*)'\\s*=\\s*'([^']*)'");

    private final MiniCluster cluster;
    private final Configuration settings = new Configuration();
    // The runtime mode of an environment is fixed, so changing it replays these in a new one.
    private final List<String> definitions = new ArrayList<>();
    private TableEnvironment tables;

    SqlSession(MiniCluster cluster) {
        this.cluster = cluster;
        settings.setString("execution.target", getName());
        settings.setString("parallelism.default", "1");
        settings.setString("restart-strategy.type", "none");
        settings.setString("table.local-time-zone", "UTC");
        // A finished job graph is submitted, so batch joins cannot be chosen while the job runs.
        settings.setString("table.optimizer.adaptive-broadcast-join.strategy", "NONE");
        settings.setString("table.optimizer.skewed-join-optimization.strategy", "NONE");
    }

    static MiniCluster startCluster(int slots, String managedMemory) throws Exception {
        Configuration config = new Configuration();
        config.setString("rest.bind-address", "127.0.0.1");
        config.setString("rest.bind-port", "0");
        config.setString("jobmanager.bind-host", "127.0.0.1");
        config.setString("taskmanager.bind-host", "127.0.0.1");
        config.setString("taskmanager.memory.managed.size", managedMemory);
        config.setString("taskmanager.network.sort-shuffle.min-buffers", "16");
        config.setString("heartbeat.timeout", "10 min");
        MiniCluster cluster = new MiniCluster(
                new MiniClusterConfiguration.Builder().setConfiguration(config).setNumSlotsPerTaskManager(slots).build());
        cluster.start();
        return cluster;
    }

    /** Splits a script at each `;` that ends a line, and drops comment lines. */
    static List<String> statements(String script) {
        return Stream.of(script.replaceAll("(?m)^[ \\t]*--.*$", "").split("(?m);[ \\t]*$"))
                .map(String::strip).filter(sql -> !sql.isEmpty()).toList();
    }

    TableEnvironment tables() {
        if (tables == null) {
            var env = new StreamExecutionEnvironment(this, settings, getClass().getClassLoader());
            tables = StreamTableEnvironment.create(env, EnvironmentSettings.newInstance().withConfiguration(settings).build());
            definitions.forEach(tables::executeSql);
        }
        return tables;
    }

    /** Starts a statement. Returns null for SET. */
    TableResult execute(String sql) {
        Matcher set = SET.matcher(sql);
        if (set.matches()) {
            settings.setString(set.group(1), set.group(2));
            if (tables != null && set.group(1).startsWith("table.")) {
                tables.getConfig().set(set.group(1), set.group(2));
            } else {
                tables = null;
            }
            return null;
        }
        TableResult result = tables().executeSql(sql);
        if (sql.matches("(?is)(CREATE|DROP|ALTER|USE)\\b.*")) {
            definitions.add(sql);
        }
        return result;
    }

    @Override
    public PipelineExecutor getExecutor(Configuration ignored) {
        return (pipeline, config, loader) -> {
            var id = cluster.submitJob(((StreamGraph) pipeline).getJobGraph()).get().getJobID();
            return CompletableFuture.completedFuture(
                    new MiniClusterJobClient(id, cluster, loader, MiniClusterJobClient.JobFinalizationBehavior.NOTHING));
        };
    }

    @Override
    public String getName() { return "shared"; }

    @Override
    public boolean isCompatibleWith(Configuration config) { return true; }

    @Override
    public PipelineExecutorFactory getExecutorFactory(Configuration config) { return this; }

    @Override
    public Stream<String> getExecutorNames() { return Stream.of(getName()); }
}
