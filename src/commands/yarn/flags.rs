//! Flink's flags with one hyphen and several letters (`-jm 1g`), which other programs read as several flags.

use std::ffi::OsString;

/// The commands that accept these flags.
const COMMANDS: [&str; 1] = ["yarn-session"];

/// The short flags of Flink's script, and their long forms.
const FLAGS: &[(&str, &str)] = &[
    ("-at", "--applicationType"),
    ("-id", "--applicationId"),
    ("-jm", "--jobManagerMemory"),
    ("-nl", "--nodeLabel"),
    ("-nm", "--name"),
    ("-qu", "--queue"),
    ("-st", "--streaming"),
    ("-tm", "--taskManagerMemory"),
    ("-yd", "--detached"),
];

/// Expands Flink's short flags in a command line.
pub fn written_out(words: impl IntoIterator<Item = OsString>) -> Vec<OsString> {
    let mut words: Vec<OsString> = words.into_iter().collect();
    if words.get(1).is_none_or(|command| COMMANDS.iter().all(|known| command != known)) {
        return words;
    }
    for word in &mut words[2..] {
        let Some(text) = word.to_str() else { continue };
        let (flag, value) = text.split_once('=').map_or((text, None), |(flag, value)| (flag, Some(value)));
        if let Some((_, long)) = FLAGS.iter().find(|(short, _)| *short == flag) {
            *word = value.map_or((*long).into(), |value| format!("{long}={value}").into());
        }
    }
    words
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn flinks_short_forms_are_written_out_for_its_commands_only() {
        let out = |line: &str| {
            let words = written_out(line.split(' ').map(OsString::from));
            words.join(" ".as_ref()).into_string().unwrap()
        };
        assert_eq!(
            out("flott yarn-session -n 4 -s 2 -jm 1g -tm=4g -qu queue -d"),
            "flott yarn-session -n 4 -s 2 --jobManagerMemory 1g --taskManagerMemory=4g --queue queue -d"
        );
        assert_eq!(out("flott run -jm 1g"), "flott run -jm 1g");
    }
}
