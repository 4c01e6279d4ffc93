//! A schema's Parsing Canonical Form and CRC-64-AVRO fingerprint, as in the Avro specification.

use std::collections::HashSet;

use super::graph::{Graph, Id, Shape};

/// The fingerprint of empty input.
const EMPTY: u64 = 0xc15d_213a_a4d7_a795;

const TABLE: [u64; 256] = {
    let mut table = [0; 256];
    let mut at = 0;
    while at < 256 {
        let (mut entry, mut bit) = (at as u64, 0);
        while bit < 8 {
            entry = (entry >> 1) ^ (EMPTY & (entry & 1).wrapping_neg());
            bit += 1;
        }
        table[at] = entry;
        at += 1;
    }
    table
};

/// The fingerprint as written in the single-object prefix.
pub fn fingerprint(graph: &Graph) -> [u8; 8] {
    let mut form = String::new();
    write(graph, graph.root, &mut HashSet::new(), &mut form);
    let step = |sum: u64, byte: u8| (sum >> 8) ^ TABLE[usize::from(sum as u8 ^ byte)];
    form.bytes().fold(EMPTY, step).to_le_bytes()
}

fn write<'a>(graph: &'a Graph, id: Id, known: &mut HashSet<&'a str>, form: &mut String) {
    let shape = graph.shape(id);
    if let Some(name) = shape.name() {
        if !known.insert(&name.full) {
            return push_text(&name.full, form);
        }
        form.push_str("{\"name\":");
        push_text(&name.full, form);
    }
    match shape {
        Shape::Record(record) => {
            form.push_str(",\"type\":\"record\",\"fields\":");
            push_list(&record.fields, form, |field, form| {
                form.push_str("{\"name\":");
                push_text(&field.name, form);
                form.push_str(",\"type\":");
                write(graph, field.node, known, form);
                form.push('}');
            });
            form.push('}');
        }
        Shape::Enum(symbols) => {
            form.push_str(",\"type\":\"enum\",\"symbols\":");
            push_list(&symbols.symbols, form, |symbol, form| push_text(symbol, form));
            form.push('}');
        }
        Shape::Fixed(fixed) => form.push_str(&format!(",\"type\":\"fixed\",\"size\":{}}}", fixed.size)),
        Shape::Array(items) => {
            form.push_str("{\"type\":\"array\",\"items\":");
            write(graph, *items, known, form);
            form.push('}');
        }
        Shape::Map(values) => {
            form.push_str("{\"type\":\"map\",\"values\":");
            write(graph, *values, known, form);
            form.push('}');
        }
        Shape::Union(branches) => {
            push_list(branches, form, |branch, form| write(graph, *branch, known, form))
        }
        plain => push_text(&plain.word(), form),
    }
}

fn push_list<'a, T>(items: &'a [T], form: &mut String, mut push: impl FnMut(&'a T, &mut String)) {
    form.push('[');
    for (at, item) in items.iter().enumerate() {
        if at > 0 {
            form.push(',');
        }
        push(item, form);
    }
    form.push(']');
}

fn push_text(text: &str, form: &mut String) {
    form.push_str(&serde_json::Value::from(text).to_string());
}
