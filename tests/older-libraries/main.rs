//! The adapters for older libraries in `examples/adapters`, with the cases of `tests/libraries`.

// The shared files import their server from that package, which would add the whole product to this build.
extern crate self as queuey_broker_tests;

#[path = ".."]
#[allow(dead_code, reason = "the tests of the database use the rest")]
mod shared {
    #[path = "support/requirements.rs"]
    pub(crate) mod requirements;
    #[path = "broker/support/data_folder.rs"]
    pub(crate) mod data_folder;
    #[path = "broker/support/database_server.rs"]
    pub(crate) mod database_server;
    #[path = "broker/database/fixtures/raw_sql.rs"]
    pub(crate) mod raw_sql;
    #[path = "broker/database/fixtures/test_database.rs"]
    pub(crate) mod test_database;
}
use shared::{
    data_folder::data_folder, database_server::DatabaseServer, raw_sql, requirements::require, test_database,
};

#[path = "../libraries/open.rs"]
mod open;
mod transactions;
#[path = "../libraries/cases.rs"]
mod cases;
mod registry;
mod diesel_recipe;
mod sea_orm_recipe;
