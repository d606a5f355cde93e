//! `FROM MYSQL`, which also follows MariaDB. It has only the options that all sources share.
use crate::options::{
    declared::{CONNECTIONS, PASSWORD, URL, USER},
    statements::Statement,
};

pub(super) const CLASS: &str = "io.debezium.connector.mysql.MySqlConnector";

pub const OPTIONS: Statement =
    Statement::of_connector(&[&URL, &USER, &PASSWORD, &CONNECTIONS], &[]);
