// Runs statements on Flink and prints a line of JSON for each; see ../flink-sql.sh.

import java.nio.charset.StandardCharsets;
import java.nio.file.Files;
import java.nio.file.Path;
import java.util.ArrayList;
import java.util.Collections;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import org.apache.flink.runtime.minicluster.MiniCluster;
import org.apache.flink.shaded.jackson2.com.fasterxml.jackson.databind.ObjectMapper;
import org.apache.flink.table.api.TableResult;
import org.apache.flink.table.api.internal.TableResultInternal;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.util.RowDataUtil;
import org.apache.flink.table.planner.codegen.CodeGeneratorContext;
import org.apache.flink.table.planner.functions.casting.CastRule;
import org.apache.flink.table.planner.functions.casting.CastRuleProvider;
import org.apache.flink.table.data.utils.CastExecutor;
import org.apache.flink.table.types.logical.LogicalType;
import org.apache.flink.table.types.logical.VarCharType;

public final class Answers {
    public static void main(String[] files) throws Exception {
        List<String> statements = new ArrayList<>();
        for (String file : files) {
            statements.addAll(SqlSession.statements(Files.readString(Path.of(file))));
        }
        if (files.length == 0) {
            statements.addAll(SqlSession.statements(new String(System.in.readAllBytes(), StandardCharsets.UTF_8)));
        }
        ObjectMapper json = new ObjectMapper();
        try (MiniCluster cluster = SqlSession.startCluster(4, "1g")) {
            SqlSession session = new SqlSession(cluster);
            for (String sql : statements) {
                Map<String, Object> answer = new LinkedHashMap<>(Map.of("sql", sql));
                if (sql.equalsIgnoreCase("RESET")) {
                    session = new SqlSession(cluster);
                } else {
                    run(session, sql, answer);
                }
                System.out.println(json.writeValueAsString(answer));
            }
        }
        System.exit(0);
    }

    private static void run(SqlSession session, String sql, Map<String, Object> answer) {
        String phase = "plan";
        try {
            TableResult result = session.execute(sql);
            phase = "run";
            if (sql.matches("(?is)(SELECT|WITH|VALUES|TABLE|\\().*")) {
                var schema = result.getResolvedSchema();
                List<LogicalType> types = schema.getColumnDataTypes().stream().map(type -> type.getLogicalType()).toList();
                answer.put("names", schema.getColumnNames());
                answer.put("types", types.stream().map(type -> type.asSummaryString().replaceAll(" \\*\\w+\\*", "")).toList());
                answer.put("rows", fold(session, (TableResultInternal) result, types));
            } else if (sql.matches("(?is)EXPLAIN.*")) {
                answer.put("text", result.collect().next().getField(0));
            } else if (result != null) {
                result.await();
            }
        } catch (Exception | AssertionError | LinkageError | StackOverflowError error) {
            Throwable cause = error;
            while (cause.getCause() != null) {
                cause = cause.getCause();
            }
            answer.put("error", cause.getClass().getSimpleName() + ": " + String.valueOf(cause.getMessage()).lines().findFirst().orElse(""));
            answer.put("phase", phase);
        }
    }

    @SuppressWarnings("unchecked")
    private static List<List<String>> fold(SqlSession session, TableResultInternal result, List<LogicalType> types) throws Exception {
        var config = session.tables().getConfig();
        ClassLoader loader = Answers.class.getClassLoader();
        List<CastExecutor<Object, Object>> casts = new ArrayList<>();
        for (LogicalType type : types) {
            var context = CastRule.Context.create(false, false, config.getLocalTimeZone(), loader, new CodeGeneratorContext(config, loader));
            casts.add((CastExecutor<Object, Object>) CastRuleProvider.create(context, type, VarCharType.STRING_TYPE));
        }
        var getters = new RowData.FieldGetter[types.size()];
        java.util.Arrays.setAll(getters, i -> RowData.createFieldGetter(types.get(i).copy(true), i));
        List<List<String>> rows = new ArrayList<>();
        Map<List<String>, List<Integer>> places = new LinkedHashMap<>();
        try (var changes = result.collectInternal()) {
            while (changes.hasNext()) {
                RowData change = changes.next();
                List<String> row = new ArrayList<>();
                for (int i = 0; i < getters.length; i++) {
                    Object value = getters[i].getFieldOrNull(change);
                    row.add(value == null ? null : casts.get(i).cast(value).toString());
                }
                List<Integer> at = places.computeIfAbsent(row, key -> new ArrayList<>());
                if (RowDataUtil.isAccumulateMsg(change)) {
                    at.add(rows.size());
                    rows.add(row);
                } else if (at.isEmpty()) {
                    throw new IllegalStateException("Flink retracts a row that it never emitted: " + row);
                } else {
                    rows.set(at.remove(at.size() - 1), null);
                }
            }
        }
        rows.removeAll(Collections.singleton(null));
        return rows;
    }
}
