import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.time.Duration;
import java.util.*;
import org.apache.flink.api.common.eventtime.WatermarkStrategy;
import org.apache.flink.api.common.typeinfo.Types;
import org.apache.flink.cep.CEP;
import org.apache.flink.cep.functions.*;
import org.apache.flink.cep.nfa.aftermatch.AfterMatchSkipStrategy;
import org.apache.flink.cep.pattern.Pattern;
import org.apache.flink.cep.pattern.conditions.SimpleCondition;
import org.apache.flink.streaming.api.datastream.*;
import org.apache.flink.streaming.api.environment.StreamExecutionEnvironment;
import org.apache.flink.util.Collector;

/** Copies the cases of engine/cep/src/tests/flink.txt from standard input, each with the answer of Flink CEP. An event is its letter and its time. */
public class Patterns {
    private static final int CASES_PER_JOB = 100;
    /** By case. The jobs run in this process. */
    private static final Map<String, List<String>> FOUND = new HashMap<>();

    private static class Note extends PatternProcessFunction<String, String> implements TimedOutPartialMatchHandler<String> {
        private final String line;

        Note(String line) {
            this.line = line;
        }

        private void note(Map<String, List<String>> match, String mark) {
            char[] places = ".".repeat(100).toCharArray();
            match.forEach((step, events) -> events.forEach(event -> places[time(event) - 1] = step.charAt(0)));
            FOUND.get(line).add(new String(places).replaceAll("\\.+$", "") + mark);
        }

        @Override
        public void processMatch(Map<String, List<String>> match, Context context, Collector<String> out) {
            note(match, "");
        }

        @Override
        public void processTimedOutMatch(Map<String, List<String>> match, Context context) {
            note(match, "?");
        }
    }

    private static int time(String event) {
        return Integer.parseInt(event.substring(1));
    }

    private static SimpleCondition<String> among(String letters) {
        return SimpleCondition.of(event -> letters.indexOf(event.charAt(0)) >= 0);
    }

    private static Pattern<String, String> parse(Iterator<String> words) {
        Pattern<String, String> pattern = null;
        AfterMatchSkipStrategy skip = AfterMatchSkipStrategy.noSkip();
        while (words.hasNext()) {
            String[] word = words.next().split(":");
            switch (word[0]) {
                case ")" -> { return pattern; }
                case "skip_to_next" -> skip = AfterMatchSkipStrategy.skipToNext();
                case "skip_past_last" -> skip = AfterMatchSkipStrategy.skipPastLastEvent();
                case "skip_to_first" -> skip = AfterMatchSkipStrategy.skipToFirst(word[1]);
                case "skip_to_last" -> skip = AfterMatchSkipStrategy.skipToLast(word[1]);
                case "begin" -> pattern = Pattern.<String>begin(word[1], skip).where(among(word[2]));
                case "next" -> pattern = pattern.next(word[1]).where(among(word[2]));
                case "followed_by" -> pattern = pattern.followedBy(word[1]).where(among(word[2]));
                case "followed_by_any" -> pattern = pattern.followedByAny(word[1]).where(among(word[2]));
                case "not_next" -> pattern = pattern.notNext(word[1]).where(among(word[2]));
                case "not_followed_by" -> pattern = pattern.notFollowedBy(word[1]).where(among(word[2]));
                case "begin(" -> pattern = Pattern.begin(parse(words), skip);
                case "next(" -> pattern = pattern.next(parse(words));
                case "followed_by(" -> pattern = pattern.followedBy(parse(words));
                case "followed_by_any(" -> pattern = pattern.followedByAny(parse(words));
                case "times" -> pattern.times(Integer.parseInt(word[1]), Integer.parseInt(word[2]));
                case "times_or_more" -> pattern.timesOrMore(Integer.parseInt(word[1]));
                case "optional" -> pattern.optional();
                case "greedy" -> pattern.greedy();
                case "consecutive" -> pattern.consecutive();
                case "allow_combinations" -> pattern.allowCombinations();
                case "until" -> pattern.until(among(word[1]));
                case "within" -> pattern.within(Duration.ofMillis(Integer.parseInt(word[1])));
                default -> throw new AssertionError(word[0]);
            }
        }
        return pattern;
    }

    /** One failing case fails the job, so each half is then tried alone. */
    private static void run(List<String> lines) {
        try {
            StreamExecutionEnvironment env = StreamExecutionEnvironment.createLocalEnvironment(1);
            env.getConfig().disableClosureCleaner();
            DataStream<Long> times = env.fromSequence(1, 99)
                .assignTimestampsAndWatermarks(WatermarkStrategy.<Long>noWatermarks().withTimestampAssigner((time, none) -> time));
            for (String line : lines) {
                String[] parts = line.split(" \\| ?");
                String letters = parts[1];
                FOUND.put(line, new ArrayList<>());
                DataStream<String> events = times.filter(time -> time <= letters.length()).map(time -> "" + letters.charAt((int) (time - 1)) + time);
                CEP.pattern(events, parse(List.of(parts[0].split(" ")).iterator())).process(new Note(line), Types.STRING);
            }
            env.execute();
        } catch (Exception error) {
            if (lines.size() == 1) {
                FOUND.put(lines.get(0), Arrays.asList("error"));
                return;
            }
            run(lines.subList(0, lines.size() / 2));
            run(lines.subList(lines.size() / 2, lines.size()));
        }
    }

    public static void main(String[] arguments) {
        List<String> lines = new BufferedReader(new InputStreamReader(System.in)).lines().toList();
        List<String> cases = lines.stream().filter(line -> !line.startsWith("#")).toList();
        for (int at = 0; at < cases.size(); at += CASES_PER_JOB) run(cases.subList(at, Math.min(at + CASES_PER_JOB, cases.size())));
        for (String line : lines) {
            String[] parts = line.split(" \\| ?", -1);
            if (FOUND.containsKey(line)) parts[2] = String.join(" ", FOUND.get(line).stream().sorted().toList());
            System.out.println(String.join(" | ", parts).stripTrailing());
        }
        System.exit(0);
    }
}
