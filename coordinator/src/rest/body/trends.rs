//! A job's metrics over time.

use serde_json::{Map, Value, json};

use super::Body;
use crate::trends::Trend;

/// `/jobs/:jobid/trends`: the mean per time bucket, oldest first; null where there is no data.
pub(in crate::rest) fn trends(trend: &Trend) -> Body {
    let (end, step) = trend.first().map_or((0, 1), |(_, line)| (line.end, line.step));
    // Three digits are more than a chart shows.
    let number = |point: &Option<f32>| point.map(|point| (f64::from(point) * 1_000.0).round() / 1_000.0);
    let series = trend.iter().map(|(name, line)| {
        let points: Vec<Value> = line.points.iter().map(|point| json!(number(point))).collect();
        ((*name).to_owned(), points.into())
    });
    Body::of(&json!({ "end": end * 1_000, "step": step * 1_000, "series": series.collect::<Map<_, _>>() }))
}
