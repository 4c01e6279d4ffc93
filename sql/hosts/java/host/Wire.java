package flott.host;

import java.io.*;
import java.nio.ByteBuffer;
import java.nio.ByteOrder;
import java.nio.charset.StandardCharsets;
import java.util.List;

/** Frames, and record batches as Arrow's IPC messages. {@code sql/hosts/src/wire.rs} is the other side. */
final class Wire {
    private static final byte[] MARK = "\0FLOTT\1\n".getBytes(StandardCharsets.UTF_8);

    private final DataInputStream requests = new DataInputStream(new BufferedInputStream(new FileInputStream(FileDescriptor.in)));
    private final OutputStream replies = new FileOutputStream(FileDescriptor.out);
    String[] words;
    ByteBuffer body;

    static ByteBuffer allocate(int bytes) {
        return ByteBuffer.allocate(bytes).order(ByteOrder.LITTLE_ENDIAN);
    }

    private ByteBuffer read(int bytes) throws IOException {
        ByteBuffer buffer = allocate(bytes);
        requests.readFully(buffer.array());
        return buffer;
    }

    /** Throws at the end of the pipe. */
    void receive() throws IOException {
        ByteBuffer head = read(16);
        words = new String(read(head.getInt(8)).array(), StandardCharsets.UTF_8).split("\0", -1);
        body = read(head.getInt(12));
    }

    synchronized void send(List<String> words, byte[] body) throws IOException {
        byte[] text = String.join("\0", words).getBytes(StandardCharsets.UTF_8);
        replies.write(allocate(16 + text.length + body.length).put(MARK).putInt(text.length).putInt(body.length).put(text).put(body).array());
    }

    /** The arrays and buffers of a message, in Arrow's order. */
    static final class Reader {
        final int rows;
        private final ByteBuffer data;
        private final int start;
        private final int end;
        private int node;
        private int buffer;

        Reader(ByteBuffer data, int from) {
            this.data = data;
            start = from + 8 + data.getInt(from + 4);
            int message = follow(from + 8), batch = follow(field(message, 2));
            end = start + (field(message, 3) == 0 ? 0 : data.getInt(field(message, 3)));
            rows = field(batch, 0) == 0 ? 0 : data.getInt(field(batch, 0));
            node = follow(field(batch, 1)) + 4;
            buffer = follow(field(batch, 2)) + 4;
        }

        /** The message after this one. */
        Reader next() {
            return new Reader(data, end);
        }

        private int follow(int at) {
            return at + data.getInt(at);
        }

        /** The place of a field of a flatbuffer's table, or 0 if it has its default. */
        private int field(int table, int index) {
            int vtable = table - data.getInt(table);
            int offset = 4 + 2 * index < data.getShort(vtable) ? data.getShort(vtable + 4 + 2 * index) : 0;
            return offset == 0 ? 0 : table + offset;
        }

        /** The length and the nulls of the next array. */
        int[] node() {
            node += 16;
            return new int[] {data.getInt(node - 16), data.getInt(node - 8)};
        }

        ByteBuffer buffer() {
            buffer += 16;
            return ByteBuffer.wrap(data.array(), start + data.getInt(buffer - 16), data.getInt(buffer - 8)).slice().order(ByteOrder.LITTLE_ENDIAN);
        }
    }

    /** Collects arrays and buffers for one message. */
    static final class Writer {
        private final ByteArrayOutputStream nodes = new ByteArrayOutputStream();
        private final ByteArrayOutputStream places = new ByteArrayOutputStream();
        private final ByteArrayOutputStream body = new ByteArrayOutputStream();

        void node(int length, int nulls) {
            nodes.writeBytes(allocate(16).putLong(length).putLong(nulls).array());
        }

        void buffer(byte[] data) {
            places.writeBytes(allocate(16).putLong(body.size()).putLong(data.length).array());
            body.writeBytes(data);
            body.writeBytes(new byte[-data.length & 15]);
        }

        byte[] finish(int rows) {
            int length = 104 + nodes.size() + places.size();
            ByteBuffer out = allocate(8 + length + body.size()).putInt(-1).putInt(length).putInt(16);
            // A vtable and a table for Message, and then for RecordBatch.
            for (int entry : new int[] {12, 24, 4, 6, 8, 16}) out.putShort((short) entry);
            out.putInt(12).putShort((short) 4).putShort((short) 3).putInt(32).putInt(0).putLong(body.size());
            for (int entry : new int[] {10, 24, 8, 16, 20, 0, 0, 0}) out.putShort((short) entry);
            out.putInt(16).putInt(0).putLong(rows).putInt(12).putInt(16 + nodes.size());
            out.putInt(0).putInt(nodes.size() / 16).put(nodes.toByteArray());
            out.putInt(0).putInt(places.size() / 16).put(places.toByteArray());
            return out.putLong(0).put(body.toByteArray()).array();
        }
    }
}
