//! The sinks for HTTP services. Firestore is Google's emulator; the Realtime Database and Snowflake
//! are stand-ins.

mod crashes;
mod disruptions;
mod firestore;
mod google_login;
mod http;
mod http_source;
mod manual;
mod realtime;
mod realtime_server;
mod search;
mod snowflake;
mod snowflake_server;
mod support;
