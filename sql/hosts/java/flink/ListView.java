package org.apache.flink.table.api.dataview;

import java.util.*;

/** A list within an accumulator. Snapshots hold the name of its field. */
public class ListView<T> {
    private List<T> list = new ArrayList<>();

    public List<T> getList() {
        return list;
    }

    public void setList(List<T> items) {
        list = items;
    }

    public Iterable<T> get() {
        return list;
    }

    public void add(T item) {
        list.add(item);
    }

    public void addAll(List<T> items) {
        list.addAll(items);
    }

    public boolean remove(T item) {
        return list.remove(item);
    }

    public void clear() {
        list.clear();
    }
}
