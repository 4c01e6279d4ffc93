//! Hive's names of types.

use flott_schema::{Error, Result};
use flott_types::{Column, Type};

const DEPTH_MAX: usize = 64;
const PLAIN: [(&str, Type); 13] = [
    ("boolean", Type::Boolean),
    ("tinyint", Type::TinyInt),
    ("smallint", Type::SmallInt),
    ("int", Type::Int),
    ("bigint", Type::BigInt),
    ("float", Type::Float),
    ("double", Type::Double),
    ("string", Type::String),
    ("binary", Type::Bytes),
    ("date", Type::Date),
    ("integer", Type::Int),
    ("varchar", Type::String),
    ("char", Type::String),
];

/// The type with this name, in which timestamps have `precision` fractional digits.
pub fn parse(name: &str, precision: u8) -> Option<Type> {
    let mut parser = Parser { rest: name, precision, ..Parser::default() };
    parser.ty(0).filter(|_| parser.rest.trim().is_empty())
}

/// The path to each `char` in a type, such as `.1.0` for the items of a struct's second field. A map has its keys at 0.
pub fn padded(name: &str) -> Vec<String> {
    let mut parser = Parser { rest: name, ..Parser::default() };
    parser.ty(0).map_or_else(Vec::new, |_| parser.padded)
}

#[derive(Default)]
struct Parser<'a> {
    rest: &'a str,
    precision: u8,
    padded: Vec<String>,
}

impl<'a> Parser<'a> {
    fn word(&mut self) -> &'a str {
        let end = self.rest.find(['<', '>', '(', ')', ',', ':']).unwrap_or(self.rest.len());
        let (word, rest) = self.rest.split_at(end);
        self.rest = rest;
        word.trim()
    }

    fn eat(&mut self, sign: char) -> Option<()> {
        self.rest = self.rest.trim_start().strip_prefix(sign)?;
        Some(())
    }

    fn numbers(&mut self) -> Option<Vec<u32>> {
        let mut numbers = Vec::new();
        while self.eat(if numbers.is_empty() { '(' } else { ',' }).is_some() {
            numbers.push(self.word().parse().ok()?);
        }
        if numbers.is_empty() { Some(numbers) } else { self.eat(')').map(|()| numbers) }
    }

    fn child(&mut self, at: usize, depth: usize) -> Option<Type> {
        let known = self.padded.len();
        let ty = self.ty(depth + 1)?;
        self.padded[known..].iter_mut().for_each(|path| path.insert_str(0, &format!(".{at}")));
        Some(ty)
    }

    fn ty(&mut self, depth: usize) -> Option<Type> {
        let name = (depth < DEPTH_MAX).then_some(self.word().to_ascii_lowercase())?;
        if self.eat('<').is_none() {
            self.padded.extend((name == "char").then(String::new));
            return match (name.as_str(), &self.numbers()?[..]) {
                ("timestamp", []) => Some(Type::Timestamp(self.precision)),
                ("decimal", []) => Some(Type::Decimal(10, 0)),
                ("decimal", &[digits @ 1..=38]) => Some(Type::Decimal(digits as u8, 0)),
                ("decimal", &[digits @ 1..=38, scale]) if scale <= digits => {
                    Some(Type::Decimal(digits as u8, scale as u8))
                }
                _ => PLAIN.into_iter().find(|(plain, _)| *plain == name).map(|(_, ty)| ty),
            };
        }
        let ty = match name.as_str() {
            "array" => Type::Array(Box::new(self.child(0, depth)?)),
            "map" => {
                let key = self.child(0, depth)?;
                self.eat(',')?;
                Type::Map(Box::new(key), Box::new(self.child(1, depth)?))
            }
            "struct" => {
                let mut fields = Vec::new();
                while fields.is_empty() || self.eat(',').is_some() {
                    let name = self.word().trim_matches('`');
                    self.eat(':')?;
                    fields.push(Column::new(name, self.child(fields.len(), depth)?));
                }
                Type::Row(fields)
            }
            _ => return None,
        };
        self.eat('>').map(|()| ty)
    }
}

/// Hive's name of a column's type.
pub fn name(column: &Column) -> Result<String> {
    let Column { name, ty } = column;
    of_type(ty)
        .map_err(|why| Error::configuration(format!("Hive cannot hold the column `{name}` {ty}; {why}")))
}

fn of_type(ty: &Type) -> Result<String, &'static str> {
    let field = |Column { name, ty }: &Column| match name.chars().all(|it| it.is_alphanumeric() || it == '_')
    {
        true => Ok(format!("{name}:{}", of_type(ty)?)),
        false => Err("name its fields with letters, digits and _"),
    };
    Ok(match ty {
        Type::Timestamp(_) => "timestamp".into(),
        Type::TimestampLtz(_) => return Err("declare TIMESTAMP, and CAST the values"),
        Type::Decimal(precision, scale) => format!("decimal({precision},{scale})"),
        Type::Array(item) => format!("array<{}>", of_type(item)?),
        Type::Map(key, _) if key.is_nested() => return Err("use strings or numbers as the keys of maps"),
        Type::Map(key, value) => format!("map<{},{}>", of_type(key)?, of_type(value)?),
        Type::Row(fields) => {
            format!("struct<{}>", fields.iter().map(field).collect::<Result<Vec<_>, _>>()?.join(","))
        }
        _ => {
            PLAIN.iter().find(|(_, plain)| plain == ty).ok_or("declare STRING, and CAST the values")?.0.into()
        }
    })
}

/// Whether two names stand for the same type here, as `varchar(9)` and `string` do.
pub fn are_alike(one: &str, other: &str) -> bool {
    let read = |name: &str| parse(&name.to_lowercase(), 9);
    read(one).is_some_and(|one| Some(one) == read(other))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::test_runner::RngSeed;

    use super::*;

    #[test]
    fn names_and_types_convert_both_ways() {
        let written = "struct<a:map<string,array<decimal(38,2)>>,名:timestamp,c:struct<d:binary,e:int>>";
        assert_eq!(of_type(&parse(written, 9).unwrap()).unwrap(), written);
        assert!(are_alike("MAP< VARCHAR(10) , decimal >", "map<string,decimal(10,0)>"));
        assert!(!are_alike("int", "bigint"));
        let deep = "array<".repeat(100_000);
        for wrong in
            ["uniontype<int>", "timestamp with local time zone", "decimal(2,3)", "array<int", "int>", &deep]
        {
            assert_eq!(parse(wrong, 9), None);
        }
        let refused = name(&Column::new("t", Type::Array(Box::new(Type::Time(0))))).unwrap_err();
        assert!(refused.message().contains("`t` ARRAY<TIME(0)>; declare STRING"));
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: RngSeed::Fixed(25), ..ProptestConfig::default() })]

        #[test]
        fn no_name_panics(name in "(array<|map<|struct<|decimal|int|[0-9]{1,3}|[<>(),:` é]){0,12}") {
            let _ = parse(&name, 9);
        }
    }
}
