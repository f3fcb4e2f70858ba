//! Long transactions and backups slow only what they touch.

mod imports;
mod backups;
