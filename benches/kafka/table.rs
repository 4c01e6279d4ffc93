//! Formats results for display.

use std::fs;

use crate::work::Sample;

/// One engine's samples.
pub struct Row {
    name: &'static str,
    samples: Vec<Sample>,
}

impl Row {
    fn median(&self, figure: impl Fn(&Sample) -> f64) -> f64 {
        let mut figures: Vec<f64> = self.samples.iter().map(figure).collect();
        figures.sort_by(f64::total_cmp);
        figures[figures.len() / 2]
    }

    pub fn per_cpu_second(&self) -> f64 {
        self.median(|sample| sample.records as f64 / sample.cpu_seconds)
    }
}

#[derive(Default)]
pub struct Table(Vec<Row>);

impl Table {
    pub fn note(&mut self, name: &'static str, sample: Sample) {
        let rate = sample.records as f64 / sample.cpu_seconds / 1e6;
        eprintln!("{name}: {rate:.2} M/CPU-s, {:.1} s", sample.wall_seconds);
        match self.0.iter_mut().find(|row| row.name == name) {
            Some(row) => row.samples.push(sample),
            None => self.0.push(Row { name, samples: vec![sample] }),
        }
    }

    pub fn row(&self, name: &str) -> Option<&Row> {
        self.0.iter().find(|row| row.name == name)
    }

    pub fn print(&self) {
        println!("  {:<28} {:>9} {:>9} {:>9}", "", "M/CPU-s", "M/s", "peak MB");
        for row in &self.0 {
            println!(
                "  {:<28} {:>9.2} {:>9.2} {:>9.0}",
                row.name,
                row.per_cpu_second() / 1e6,
                row.median(|sample| sample.records as f64 / sample.wall_seconds) / 1e6,
                row.median(|sample| sample.peak_bytes as f64) / f64::from(1 << 20),
            );
        }
    }
}

/// A target with its verdict.
pub fn met(target: &str, is_met: bool) -> String {
    format!("{target}: {}", if is_met { "met" } else { "NOT met" })
}

pub fn machine() -> String {
    let info = fs::read_to_string("/proc/cpuinfo").unwrap_or_default();
    let model =
        info.lines().find(|line| line.starts_with("model name")).and_then(|line| line.split(": ").nth(1));
    let load = fs::read_to_string("/proc/loadavg").unwrap_or_default();
    let cores = std::thread::available_parallelism().map_or(0, |cores| cores.get());
    let load = load.split(' ').next().unwrap_or_default();
    format!("{cores} x {}, load {load}", model.unwrap_or("unknown"))
}
