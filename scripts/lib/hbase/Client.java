// HBase's own client, for tests and benchmarks. A command is a line of words with tabs between them; see `run`.
// An answer is any number of lines, then "done" or "failed: WHY".
//
// A value is TYPE:TEXT, such as int:5 or raw:\x00, and is encoded by HBase's class Bytes.

import java.io.*;
import java.math.BigDecimal;
import java.nio.charset.StandardCharsets;
import java.nio.file.*;
import java.time.*;
import java.util.*;
import org.apache.hadoop.hbase.*;
import org.apache.hadoop.hbase.client.*;
import org.apache.hadoop.hbase.util.Bytes;

@SuppressWarnings("deprecation")
public class Client {
  static final PrintStream OUT =
      new PrintStream(new BufferedOutputStream(new FileOutputStream(FileDescriptor.out)), false, StandardCharsets.UTF_8);
  static final int PER_REQUEST = 5000;
  static Connection connection;

  // The tests' servers have a short scanner lease, whose key is also the client's deadline for a call.
  static Connection connect() throws IOException {
    var configuration = HBaseConfiguration.create();
    configuration.setInt(HConstants.HBASE_CLIENT_SCANNER_TIMEOUT_PERIOD, HConstants.DEFAULT_HBASE_CLIENT_SCANNER_TIMEOUT_PERIOD);
    return ConnectionFactory.createConnection(configuration);
  }

  public static void main(String[] arguments) throws Exception {
    var lines = new BufferedReader(new InputStreamReader(System.in, StandardCharsets.UTF_8));
    for (String line; (line = lines.readLine()) != null; OUT.flush()) {
      try {
        if (connection == null) connection = connect();
        var words = List.of(line.split("\t", -1));
        var name = TableName.valueOf(words.get(1));
        try (var admin = connection.getAdmin(); var table = connection.getTable(name)) {
          run(words.get(0), name, words.subList(2, words.size()), admin, table);
        }
        OUT.println("done");
      } catch (Exception error) {
        OUT.println("failed: " + error.toString().replace('\n', ' '));
      }
    }
    System.exit(0);
  }

  static void run(String verb, TableName name, List<String> words, Admin admin, Table table) throws Exception {
    switch (verb) {
      // FAMILY,FAMILY [FIRST KEY OF A REGION]...
      case "create" -> {
        var space = name.getNamespaceAsString();
        if (!List.of(admin.listNamespaces()).contains(space)) admin.createNamespace(NamespaceDescriptor.create(space).build());
        var definition = TableDescriptorBuilder.newBuilder(name);
        for (var family : words.get(0).split(","))
          definition.setColumnFamily(ColumnFamilyDescriptorBuilder.newBuilder(Bytes.toBytes(family)).setMaxVersions(3).build());
        var splits = words.stream().skip(1).map(Client::encode).toArray(byte[][]::new);
        if (splits.length == 0) admin.createTable(definition.build());
        else admin.createTable(definition.build(), splits);
      }
      // [KEY FAMILY:QUALIFIER VALUE]...
      case "put" -> {
        var puts = new ArrayList<Put>();
        for (int at = 0; at < words.size(); at += 3) {
          var column = CellUtil.parseColumn(Bytes.toBytes(words.get(at + 1)));
          puts.add(new Put(encode(words.get(at))).addColumn(column[0], column[1], encode(words.get(at + 2))));
        }
        table.put(puts);
      }
      // TYPE [FAMILY:QUALIFIER TYPE]...: prints KEY|VALUE|VALUE, with NULL for a missing cell
      case "rows" -> {
        for (var row : table.getScanner(new Scan())) {
          var line = new StringJoiner("|").add(decode(words.get(0), row.getRow()));
          for (int at = 1; at < words.size(); at += 2) {
            var column = CellUtil.parseColumn(Bytes.toBytes(words.get(at)));
            var value = row.getValue(column[0], column[1]);
            line.add(value == null ? "NULL" : decode(words.get(at + 1), value));
          }
          OUT.println(line);
        }
      }
      // "cells" prints the bytes of the newest cells, and "versions" all with their timestamps
      case "cells", "versions" -> {
        for (var row : table.getScanner(new Scan().readVersions(verb.equals("cells") ? 1 : 3)))
          for (var cell : row.rawCells())
            OUT.println(decode("raw", row.getRow()) + " " + Bytes.toString(CellUtil.cloneFamily(cell)) + ":"
                + Bytes.toString(CellUtil.cloneQualifier(cell)) + (verb.equals("cells") ? "" : "@" + cell.getTimestamp())
                + "=" + decode("raw", CellUtil.cloneValue(cell)));
      }
      case "count" -> {
        long count = 0;
        for (var row : table.getScanner(new Scan())) count++;
        OUT.println(count);
      }
      // KEY
      case "split" -> {
        var key = encode(words.get(0));
        var region = connection.getRegionLocator(name).getRegionLocation(key, true).getRegion();
        admin.splitRegionAsync(region.getRegionName(), key).get();
      }
      // The first two regions
      case "merge" -> admin.mergeRegionsAsync(
          admin.getRegions(name).stream().sorted(RegionInfo.COMPARATOR).limit(2).map(RegionInfo::getRegionName).toArray(byte[][]::new),
          false).get();
      // Each region to another server
      case "move" -> {
        for (var place : connection.getRegionLocator(name).getAllRegionLocations()) {
          if (place.getRegion().isSplitParent()) continue;
          var other = admin.getRegionServers().stream().filter(server -> !server.equals(place.getServerName())).findAny();
          admin.move(place.getRegion().getEncodedNameAsBytes(), other.orElseThrow());
        }
      }
      // [SETTING VALUE]...
      case "set" -> {
        var definition = TableDescriptorBuilder.newBuilder(admin.getDescriptor(name));
        for (int at = 0; at < words.size(); at += 2) definition.setValue(words.get(at), words.get(at + 1));
        admin.modifyTable(definition.build());
      }
      case "disable" -> admin.disableTable(name);
      // Its regions may open on other servers than before.
      case "enable" -> {
        admin.enableTable(name);
        connection.clearRegionLocationCache();
      }
      case "drop" -> {
        admin.disableTable(name);
        admin.deleteTable(name);
      }
      // The calls that all region servers have reported to the master
      case "requests" -> OUT.println(
          admin.getClusterMetrics().getLiveServerMetrics().values().stream().mapToLong(ServerMetrics::getRequestCount).sum());
      // Before a restart, after which ZooKeeper knows no session
      case "reconnect" -> {
        connection.close();
        connection = null;
      }
      // FILE: the benchmarks' CSV
      case "load" -> load(table, Path.of(words.get(0)));
      default -> throw new IllegalArgumentException(verb);
    }
  }

  static void load(Table table, Path file) throws IOException {
    byte[] family = Bytes.toBytes("f"), quantity = Bytes.toBytes("quantity"), price = Bytes.toBytes("price"),
        name = Bytes.toBytes("name"), updated = Bytes.toBytes("updated");
    var puts = new ArrayList<Put>();
    try (var lines = Files.newBufferedReader(file)) {
      for (String line; (line = lines.readLine()) != null; ) {
        var fields = line.split(",");
        puts.add(new Put(Bytes.toBytes(Long.parseLong(fields[0])))
            .addColumn(family, quantity, Bytes.toBytes(Integer.parseInt(fields[1])))
            .addColumn(family, price, Bytes.toBytes(new BigDecimal(fields[2]).setScale(2)))
            .addColumn(family, name, Bytes.toBytes(fields[3]))
            .addColumn(family, updated, Bytes.toBytes(millis(fields[4]))));
        if (puts.size() == PER_REQUEST) {
          table.put(puts);
          puts.clear();
        }
      }
    }
    table.put(puts);
  }

  static long millis(String time) {
    return LocalDateTime.parse(time.replace(' ', 'T')).toInstant(ZoneOffset.UTC).toEpochMilli();
  }

  static byte[] encode(String value) {
    var parts = value.split(":", 2);
    var text = parts[1];
    return switch (parts[0]) {
      case "string" -> Bytes.toBytes(text);
      case "raw" -> Bytes.toBytesBinary(text);
      case "boolean" -> Bytes.toBytes(Boolean.parseBoolean(text));
      case "byte" -> new byte[] {Byte.parseByte(text)};
      case "short" -> Bytes.toBytes(Short.parseShort(text));
      case "int" -> Bytes.toBytes(Integer.parseInt(text));
      case "long" -> Bytes.toBytes(Long.parseLong(text));
      case "float" -> Bytes.toBytes(Float.parseFloat(text));
      case "double" -> Bytes.toBytes(Double.parseDouble(text));
      case "decimal" -> Bytes.toBytes(new BigDecimal(text));
      case "date" -> Bytes.toBytes((int) LocalDate.parse(text).toEpochDay());
      case "time" -> Bytes.toBytes((int) (LocalTime.parse(text).toNanoOfDay() / 1_000_000));
      case "timestamp" -> Bytes.toBytes(millis(text));
      default -> throw new IllegalArgumentException(value);
    };
  }

  static String decode(String type, byte[] bytes) {
    return switch (type) {
      case "string" -> Bytes.toString(bytes);
      case "raw" -> Bytes.toStringBinary(bytes);
      case "hex" -> Bytes.toHex(bytes);
      case "int" -> String.valueOf(Bytes.toInt(bytes));
      case "long" -> String.valueOf(Bytes.toLong(bytes));
      default -> throw new IllegalArgumentException(type);
    };
  }
}
