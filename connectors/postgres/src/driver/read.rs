//! Queries and lookups, with rows in binary form.

use flott_connector_base::columns::Builder;
use flott_jdbc::{EachRow, Field, Misfit, Row, Values};
use flott_schema::{Error, Result};
use flott_types::{Type, ZoneId};

use super::session::Session;
use super::tables::kind;
use crate::client::{Bytes, Parameter};
use crate::values::{Decoder, Kind};

impl Session {
    pub fn read(&mut self, fields: &[Field], from: &str, each: EachRow<'_>) -> Result<()> {
        let (mut decoders, list) = self.decoders(fields)?;
        let (sql, types) =
            (format!("SELECT {} FROM {from}", list.join(", ")), binary_types(fields, &decoders));
        self.connection
            .binary_rows(&sql, &[], &types, |bytes| each(&mut BinaryRow { bytes, decoders: &mut decoders }))
    }

    pub fn look_up(
        &mut self,
        fields: &[Field],
        from: &str,
        key: &[Field],
        keys: Values<'_>,
        each: EachRow<'_>,
    ) -> Result<()> {
        let (mut decoders, mut list) = self.decoders(fields)?;
        decoders.extend(Decoder::new(&Kind::Int(8), &Type::BigInt, ZoneId::UTC));
        list.push("k.place - 1".into());
        let (keys, matches) = self.keys(key, keys, false)?;
        // The server expects so many rows of a range that it would compile each statement.
        if !self.is_without_jit && matches.contains(" BETWEEN ") && self.connection.version() >= 11 {
            self.connection.set(&[("jit", "off")])?;
            self.is_without_jit = true;
        }
        let sql = format!("SELECT {} FROM {keys} JOIN {from} ON {matches}", list.join(", "));
        let types = binary_types(fields, &decoders);
        let parameters: Vec<_> = self.buffers.iter().map(|text| Parameter::Text(text)).collect();
        self.connection.binary_rows(&sql, &parameters, &types, |bytes| {
            each(&mut BinaryRow { bytes, decoders: &mut decoders })
        })
    }

    /// With what each selects.
    fn decoders(&self, fields: &[Field]) -> Result<(Vec<Decoder>, Vec<String>)> {
        let decoder = |Field { column, ty }: &Field| {
            let decoder = Decoder::new(&kind(column), ty, self.zone).ok_or_else(|| {
                Error::configuration(format!(
                    "the column '{}' is {} in {}, and cannot be read as {ty}",
                    column.name,
                    column.type_name,
                    self.connection.server()
                ))
                .with_remedy(format!("declare it {}", column.natural))
            })?;
            let selected = if *ty == Type::Null { "true".into() } else { decoder.select("t.", &column.name) };
            Ok((decoder, selected))
        };
        fields.iter().map(decoder).collect()
    }
}

/// The oid that each field must have in a result. The server names a domain by its base type.
fn binary_types<'a>(fields: &'a [Field], decoders: &[Decoder]) -> Vec<(&'a str, u32)> {
    const BOOL: u32 = 16;
    const TEXT: u32 = 25;
    let oid = |field: &Field, decoder: &Decoder| match field.ty {
        Type::Null => BOOL,
        _ if decoder.has_binary() => field.column.type_id as u32,
        _ => TEXT,
    };
    fields.iter().zip(decoders).map(|(field, decoder)| (&*field.column.name, oid(field, decoder))).collect()
}

struct BinaryRow<'a> {
    bytes: &'a [u8],
    decoders: &'a mut [Decoder],
}

impl Row for BinaryRow<'_> {
    fn bytes(&self) -> &[u8] {
        self.bytes
    }

    fn decode(&mut self, columns: &mut [Builder]) -> Result<(), Misfit> {
        let mut values = Bytes(self.bytes.get(2..).unwrap_or_default());
        for (field, (decoder, into)) in self.decoders.iter_mut().zip(columns).enumerate() {
            match values.value() {
                Some(Some(value)) => decoder.selected(value, into).map_err(|why| Misfit { field, why })?,
                Some(None) => into.null(),
                None => return Err(Misfit { field, why: "the row ends too early".into() }),
            }
        }
        Ok(())
    }
}
