// The events of connectors/src/nexmark, draw for draw, as Flink's internal rows. As there, strings are slices of a pool.

import java.nio.charset.StandardCharsets;
import java.util.stream.Stream;
import org.apache.flink.core.memory.MemorySegment;
import org.apache.flink.core.memory.MemorySegmentFactory;
import org.apache.flink.table.data.GenericRowData;
import org.apache.flink.table.data.RowData;
import org.apache.flink.table.data.TimestampData;
import org.apache.flink.table.data.binary.BinaryStringData;

final class Events {
    private static final long INCREMENT = 0x9e3779b97f4a7c15L, BASE_TIME_MS = 1_436_918_400_000L;
    private static final int POOL = 1 << 20, CONTACTS = 1 << 16, SMALL_CHANNELS = 10_000;
    private static final int FIRST_ID = 1000, ID_LEAD = 10, HOT_EVERY = 100, IN_FLIGHT = 100, ACTIVE_PEOPLE = 1000;
    private static final double STEP_LN = 6 * Math.log(10) / 256;

    private final long rate, people, auctions, epochEvents;
    private final double[] powers = new double[256];
    // Filler, then prose, then card numbers.
    private final byte[] text;
    private final MemorySegment[] segments;
    private final BinaryStringData[] states = strings(Stream.of("AZ", "CA", "ID", "OR", "WA", "WY"));
    private final BinaryStringData[] cities = strings(Stream.of(
            "Phoenix", "Los Angeles", "San Francisco", "Boise", "Portland", "Bend", "Redmond", "Seattle", "Kent", "Cheyenne"));
    private final BinaryStringData[] names = strings(
            Stream.of("Peter", "Paul", "Luke", "John", "Saul", "Vicky", "Kate", "Julie", "Sarah", "Deiter", "Walter").flatMap(first ->
                    Stream.of("Shultz", "Abrams", "Spencer", "White", "Bartels", "Walton", "Smith", "Jones", "Noris")
                            .map(last -> first + " " + last)));
    private final BinaryStringData[] emails, channels, urls;
    private long state;

    Events(long rate, long people, long auctions, long bids) {
        this.rate = rate;
        this.people = people;
        this.auctions = auctions;
        epochEvents = people + auctions + bids;
        java.util.Arrays.setAll(powers, i -> 100 * Math.exp(i * STEP_LN));
        seed(0);
        StringBuilder pool = new StringBuilder();
        for (int i = 0; i < 2 * POOL; i++) {
            pool.append(i < POOL ? letter() : letterOr(' '));
        }
        for (int i = 0; i < CONTACTS + 3; i++) {
            pool.append(Integer.toString(10_000 + high(word(), 10_000)), 1, 5).append(' ');
        }
        text = pool.toString().getBytes(StandardCharsets.US_ASCII);
        segments = new MemorySegment[] {MemorySegmentFactory.wrap(text)};
        emails = strings(Stream.generate(() -> string(7, ' ').trim() + "@" + string(5, ' ').trim() + ".com").limit(CONTACTS));
        channels = strings(Stream.concat(Stream.of("Google", "Facebook", "Baidu", "Apple"),
                Stream.iterate(0, i -> i + 1).limit(SMALL_CHANNELS).map(i -> "channel-" + i)));
        urls = strings(Stream.iterate(-4, i -> i + 1).limit(channels.length).map(i -> {
            String id = i >= 0 && high(word(), 10) > 0 ? "&channel_id=" + Math.abs(Integer.reverse(i)) : "";
            return "https://www.nexmark.com/" + string(5, '_') + "/" + string(5, '_') + "/" + string(5, '_') + "/item.htm?query=1" + id;
        }));
    }

    RowData event(long number) {
        seed(number);
        long epoch = number / epochEvents, offset = number % epochEvents;
        GenericRowData row = new GenericRowData(4);
        int kind = offset >= people + auctions ? 2 : offset >= people ? 1 : 0;
        row.setField(0, kind);
        row.setField(1 + kind, kind == 2 ? bid(number, epoch) : kind == 1 ? auction(number, epoch, offset) : person(number, epoch, offset));
        return row;
    }

    private RowData bid(long number, long epoch) {
        long last = (epoch + 1) * auctions - 1, first = Math.max(last - IN_FLIGHT, 0), draw = word();
        long auction = high(draw, 2) > 0 ? last / HOT_EVERY * HOT_EVERY : first + low(draw, last - first + 1 + ID_LEAD);
        long bidder = somebody(epoch, 1), price = price();
        draw = word();
        int channel = high(draw, 2) > 0 ? low(draw, 4) : 4 + low(draw, SMALL_CHANNELS);
        return GenericRowData.of(FIRST_ID + auction, 2 * FIRST_ID + bidder, price, channels[channel], urls[channel],
                TimestampData.fromEpochMillis(timeMs(number)), extra(100 - 32));
    }

    private RowData auction(long number, long epoch, long offset) {
        long seller = somebody(epoch, 0), initial = price(), now = timeMs(number);
        long span = 2 * (timeMs(number + IN_FLIGHT * epochEvents / auctions) - now), draw = word();
        long length = 1 + Math.multiplyHigh(draw, span) + (draw < 0 ? span : 0);
        BinaryStringData item = prose(20), description = prose(100);
        return GenericRowData.of(FIRST_ID + epoch * auctions + offset - people, item, description, initial, initial + price(),
                TimestampData.fromEpochMillis(now), TimestampData.fromEpochMillis(now + length), FIRST_ID + seller,
                10L + high(word(), 5), extra(500 - 48 - item.getSizeInBytes() - description.getSizeInBytes()));
    }

    private RowData person(long number, long epoch, long offset) {
        long first = word(), second = word();
        BinaryStringData name = names[high(first, names.length)], email = emails[low(first, CONTACTS)];
        BinaryStringData city = cities[low(second, cities.length)], card = cut(2 * POOL + 5 * high(second, CONTACTS), 19);
        int bytes = 8 + name.getSizeInBytes() + email.getSizeInBytes() + 19 + city.getSizeInBytes() + 2;
        return GenericRowData.of(FIRST_ID + epoch * people + offset, name, email, card, city, states[high(word(), states.length)],
                TimestampData.fromEpochMillis(timeMs(number)), extra(200 - bytes));
    }

    /** A hot person in three cases of four, otherwise a recent one. */
    private long somebody(long epoch, int hotOffset) {
        long all = (epoch + 1) * people, active = Math.min(all, ACTIVE_PEOPLE), draw = word();
        return high(draw, 4) > 0 ? (all - 1) / HOT_EVERY * HOT_EVERY + hotOffset : all - active + low(draw, active + ID_LEAD);
    }

    private long price() {
        long draw = word();
        double x = (draw << 8 >>> 20) * (STEP_LN / (1L << 44)), square = x * x;
        double rest = (1 + x) + square * ((0.5 + x * (1.0 / 6)) + square * (1.0 / 24 + x * (1.0 / 120)));
        return (long) (powers[(int) (draw >>> 56)] * rest + 0.5);
    }

    private BinaryStringData extra(int missing) {
        long draw = word();
        int spread = (2 * missing + 5) / 10, length = missing - spread + high(draw, 2 * spread);
        return cut(low(draw, POOL - length), length);
    }

    private BinaryStringData prose(int lengthEnd) {
        long draw = word();
        int length = 3 + high(draw, lengthEnd - 3), start = POOL + low(draw, POOL - length), end = start + length;
        while (start < end && text[start] == ' ') start++;
        while (start < end && text[end - 1] == ' ') end--;
        return cut(start, end - start);
    }

    private String string(int lengthEnd, char separator) {
        char[] letters = new char[3 + high(word(), lengthEnd - 3)];
        for (int i = 0; i < letters.length; i++) {
            letters[i] = letterOr(separator);
        }
        return new String(letters);
    }

    private static BinaryStringData[] strings(Stream<String> all) {
        return all.map(one -> BinaryStringData.fromBytes(one.getBytes(StandardCharsets.US_ASCII))).toArray(BinaryStringData[]::new);
    }

    private static long mix(long word) {
        word = (word ^ word >>> 30) * 0xbf58476d1ce4e5b9L;
        word = (word ^ word >>> 27) * 0x94d049bb133111ebL;
        return word ^ word >>> 31;
    }

    private BinaryStringData cut(int start, int length) { return BinaryStringData.fromAddress(segments, start, length); }
    private long timeMs(long number) { return BASE_TIME_MS + number * 1000 / rate; }
    private char letter() { return (char) ('a' + high(word(), 26)); }
    private char letterOr(char separator) { return high(word(), 13) == 0 ? separator : letter(); }
    private void seed(long stream) { state = mix(INCREMENT ^ mix(stream + INCREMENT)); }
    private long word() { return mix(state += INCREMENT); }
    // A number below the bound, from either half of a word.
    private static int high(long word, long bound) { return (int) ((word >>> 32) * bound >>> 32); }
    private static int low(long word, long bound) { return high(word << 32, bound); }
}
