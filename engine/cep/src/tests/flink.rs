//! Random patterns against the answers of Flink CEP, in `flink.txt`.

use std::time::Duration;

use super::{Event, Letters, matches};
use crate::{AfterMatch, Pattern};

fn among(letters: &'static str) -> impl Fn(&Event) -> bool {
    move |event| letters.contains(event.1)
}

fn parse(words: &mut impl Iterator<Item = &'static str>) -> Letters {
    let (mut pattern, mut skip) = (Pattern::begin(""), AfterMatch::NoSkip);
    let number = |text: &str| text.parse::<u32>().unwrap();
    while let Some(word) = words.next().filter(|word| *word != ")") {
        match Vec::from_iter(word.split(':'))[..] {
            ["skip_to_next"] => skip = AfterMatch::SkipToNext,
            ["skip_past_last"] => skip = AfterMatch::SkipPastLast,
            ["skip_to_first", step] => skip = AfterMatch::SkipToFirst(step.into()),
            ["skip_to_last", step] => skip = AfterMatch::SkipToLast(step.into()),
            ["begin", step, letters] => pattern = Pattern::begin(step).when(among(letters)),
            ["next", step, letters] => pattern = pattern.next(step).when(among(letters)),
            ["followed_by", step, letters] => pattern = pattern.followed_by(step).when(among(letters)),
            ["followed_by_any", step, letters] => {
                pattern = pattern.followed_by_any(step).when(among(letters))
            }
            ["not_next", step, letters] => pattern = pattern.not_next(step).when(among(letters)),
            ["not_followed_by", step, letters] => {
                pattern = pattern.not_followed_by(step).when(among(letters))
            }
            ["begin("] => pattern = Pattern::begin_group(parse(words)),
            ["next("] => pattern = pattern.next_group(parse(words)),
            ["followed_by("] => pattern = pattern.followed_by_group(parse(words)),
            ["followed_by_any("] => pattern = pattern.followed_by_any_group(parse(words)),
            ["times", min, max] => pattern = pattern.times_between(number(min), number(max)),
            ["times_or_more", min] => pattern = pattern.times_or_more(number(min)),
            ["optional"] => pattern = pattern.optional(),
            ["greedy"] => pattern = pattern.greedy(),
            ["consecutive"] => pattern = pattern.consecutive(),
            ["allow_combinations"] => pattern = pattern.allow_combinations(),
            ["until", letters] => pattern = pattern.until(among(letters)),
            ["within", ms] => pattern = pattern.within(Duration::from_millis(number(ms).into())),
            _ => panic!("unknown word {word}"),
        }
    }
    pattern.after_match(skip)
}

#[test]
fn matches_and_timeouts_are_those_of_flink() {
    let cases = Vec::from_iter(include_str!("flink.txt").lines().filter(|line| !line.starts_with('#')));
    let mut wrong = Vec::new();
    for line in &cases {
        let [words, letters, .., wanted] = Vec::from_iter(line.split('|').map(str::trim))[..] else {
            panic!("{line}")
        };
        let found = matches(&parse(&mut words.split(' ')), letters).join(" ");
        if found != wanted {
            wrong.push(format!("{line} | {found}"));
        }
    }
    assert!(cases.len() > 200 && wrong.is_empty(), "{} cases differ:\n{}", wrong.len(), wrong.join("\n"));
}
