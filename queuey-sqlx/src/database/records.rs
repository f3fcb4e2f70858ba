//! Reads the rows of a query into typed records.

use std::borrow::Cow;

use queuey_core::{BoxError, Envelope};
use serde::de::DeserializeOwned;
use uuid::Uuid;

use crate::{
    Error, Result,
    database::{connection::Rows, text::from_ascii},
};

/// The type of a query's rows: a struct of [`record!`], a [`Field`], or a pair of records.
pub(crate) trait Record: Sized + Send {
    /// Returns the text that replaces `COLUMNS` in a query. It is empty if the query names the columns.
    fn columns() -> &'static str {
        ""
    }

    fn read(row: &mut RowReader<'_>) -> Result<Self>;
}

/// The type of one column.
pub(crate) trait Field: Sized + Send {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self>;
}

/// Reads the columns of one row in their order.
pub(crate) struct RowReader<'a> {
    rows: &'a dyn Rows,
    row: usize,
    column: usize,
}

/// Declares a [`Record`]. A field reads the column with its name, or the expression behind its `=`.
macro_rules! record {
    (
        $(#[$meta:meta])* $vis:vis struct $name:ident {
            $($(#[$doc:meta])* $field:ident: $type:ty $(= $sql:literal)?,)+
        }
    ) => {
        $(#[$meta])* $vis struct $name {
            $($(#[$doc])* $vis $field: $type,)+
        }

        impl $crate::database::records::Record for $name {
            fn columns() -> &'static str {
                concat!($(", ", record!(@column $field $($sql)?),)+).trim_start_matches(", ")
            }

            fn read(row: &mut $crate::database::records::RowReader<'_>) -> $crate::Result<Self> {
                Ok($name { $($field: row.field()?,)+ })
            }
        }
    };
    (@column $field:ident) => { stringify!($field) };
    (@column $field:ident $sql:literal) => { $sql };
}
pub(crate) use record;

pub(super) fn read_all<R: Record>(rows: &dyn Rows) -> Result<Vec<R>> {
    (0..rows.count()).map(|row| R::read(&mut RowReader { rows, row, column: 0 })).collect()
}

/// Returns the error for a value that no version stores.
pub(crate) fn malformed(cause: impl Into<BoxError>) -> Error {
    sqlx::Error::Decode(cause.into()).into()
}

impl<'a> RowReader<'a> {
    pub(crate) fn field<F: Field>(&mut self) -> Result<F> {
        F::read_field(self)
    }

    /// Reads a text, which is empty for a null.
    pub(crate) fn text(&mut self) -> Result<Cow<'a, str>> {
        let text = self.rows.text(self.row, self.column);
        self.column += 1;
        Ok(text?.unwrap_or_default())
    }

    /// Reads the name of an enum's variant.
    pub(crate) fn variant<E: DeserializeOwned>(&mut self) -> Result<E> {
        E::deserialize(serde::de::value::StrDeserializer::<serde::de::value::Error>::new(&self.text()?))
            .map_err(malformed)
    }
}

impl<F: Field> Record for F {
    fn read(row: &mut RowReader<'_>) -> Result<Self> {
        row.field()
    }
}

/// A field that the query names before the columns of a record.
impl<F: Field, R: Record> Record for (F, R) {
    fn columns() -> &'static str {
        R::columns()
    }

    fn read(row: &mut RowReader<'_>) -> Result<Self> {
        Ok((row.field()?, R::read(row)?))
    }
}

/// A record that may be malformed without failing its query.
impl<R: Record> Record for Result<R> {
    fn columns() -> &'static str {
        R::columns()
    }

    fn read(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(R::read(row))
    }
}

/// A row of which only the existence matters.
impl Record for () {
    fn read(_: &mut RowReader<'_>) -> Result<Self> {
        Ok(())
    }
}

impl Field for Option<i64> {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        let integer = row.rows.integer(row.row, row.column);
        row.column += 1;
        integer
    }
}

/// A null reads as zero.
impl Field for i64 {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(row.field::<Option<i64>>()?.unwrap_or(0))
    }
}

/// A negative number reads as zero.
impl Field for u64 {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(row.field::<i64>()?.try_into().unwrap_or(0))
    }
}

impl Field for String {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(row.text()?.into_owned())
    }
}

/// An empty text reads as `None`.
impl Field for Option<String> {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        let text = row.text()?;
        Ok((!text.is_empty()).then(|| text.into_owned()))
    }
}

impl Field for Uuid {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Uuid::parse_str(&row.text()?).map_err(malformed)
    }
}

/// Any text but an id reads as `None`.
impl Field for Option<Uuid> {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(Uuid::try_parse(&row.text()?).ok())
    }
}

/// A malformed job reads as `None`.
impl Field for Option<Envelope> {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        Ok(Envelope::from_bytes(row.text().unwrap_or_default().as_bytes()).ok())
    }
}

/// A JSON text, which is stored as [ASCII](super::text::to_ascii).
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Json(pub(crate) String);

/// An empty text reads as `None`.
impl Field for Option<Json> {
    fn read_field(row: &mut RowReader<'_>) -> Result<Self> {
        let text = row.text()?;
        Ok((!text.is_empty()).then(|| Json(from_ascii(&text))))
    }
}
