//! Parses `sasl.jaas.config`, where Java programs set the user and password.

/// Returns the user and password, or advice on what to set instead.
pub(super) fn parse(text: &str) -> Result<(String, String), String> {
    let (class, options) = text.trim().split_once(char::is_whitespace).unwrap_or((text.trim(), ""));
    let class = class.rsplit('.').next().unwrap_or(class);
    match class {
        "PlainLoginModule" | "ScramLoginModule" => {}
        "Krb5LoginModule" => {
            return Err("`sasl.jaas.config` asks for Kerberos, which the client is built without; use SCRAM or PLAIN, \
                        or a certificate (`ssl.keystore.location`)"
                .into());
        }
        "OAuthBearerLoginModule" => {
            return Err("`sasl.jaas.config` asks for OAuth, which the client is built without; use SCRAM or PLAIN, or \
                        a certificate (`ssl.keystore.location`)"
                .into());
        }
        _ => {
            return Err(format!(
                "`sasl.jaas.config` names the login module '{class}', which is unknown; set `sasl.username` and \
                 `sasl.password` instead"
            ));
        }
    }
    let value = |name: &str| {
        option(options, name).ok_or_else(|| {
            format!("`sasl.jaas.config` has no {name}; write {name}=\"...\" in it, or `sasl.{name}`")
        })
    };
    Ok((value("username")?, value("password")?))
}

/// The value of `name="value"`, with backslash-escaped quotes and backslashes.
fn option(options: &str, name: &str) -> Option<String> {
    let mut rest = options;
    loop {
        let (key, behind) = rest.split_once('=')?;
        let key = key.rsplit(char::is_whitespace).next().unwrap_or(key);
        let behind = behind.trim_start();
        let quote = behind.chars().next().filter(|first| *first == '"' || *first == '\'');
        let mut value = String::new();
        let mut letters = behind[quote.map_or(0, char::len_utf8)..].char_indices();
        let mut end = None;
        while let Some((at, letter)) = letters.next() {
            match letter {
                '\\' if quote.is_some() => value.extend(letters.next().map(|(_, letter)| letter)),
                _ if Some(letter) == quote
                    || (quote.is_none() && (letter == ';' || letter.is_whitespace())) =>
                {
                    end = Some(at + letter.len_utf8());
                    break;
                }
                _ => value.push(letter),
            }
        }
        if key == name {
            return Some(value);
        }
        rest = &behind[quote.map_or(0, char::len_utf8) + end?..];
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn user_and_password_are_found_however_they_are_quoted() {
        let module = "org.apache.kafka.common.security.scram.ScramLoginModule";
        let ok = |user: &str, password: &str| Ok((user.to_string(), password.to_string()));
        let with = |options: &str| parse(&format!("{module} required {options}"));
        assert_eq!(with(r#"username="ann" password="a;b=c \"d\" \\e";"#), ok("ann", r#"a;b=c "d" \e"#));
        assert_eq!(with("\n  password='p' \n username=ann;"), ok("ann", "p"));
        assert_eq!(with(r#"tokenauth="x=y" username = "ann" password="";"#).unwrap_err(), {
            "`sasl.jaas.config` has no username; write username=\"...\" in it, or `sasl.username`"
        });
        assert!(with(r#"username="ann";"#).unwrap_err().contains("has no password"));
    }

    #[test]
    fn other_logins_are_refused_with_what_there_is() {
        let kerberos =
            parse("com.sun.security.auth.module.Krb5LoginModule required useKeyTab=true;").unwrap_err();
        assert!(kerberos.contains("Kerberos") && kerberos.contains("SCRAM"), "{kerberos}");
        let own = parse("com.example.MyModule required secret=\"hidden\";").unwrap_err();
        assert!(
            own.contains("'MyModule'") && own.contains("sasl.username") && !own.contains("hidden"),
            "{own}"
        );
    }
}
