/** Says what connector plugins do. Kafka Connect's API has no descriptions, so they are found by the name of the class. */

/** The first that matches counts. @type {[RegExp, string][]} */
const DESCRIPTIONS = [
  [
    /JdbcSource/,
    "Polls tables or a query of a database such as PostgreSQL, MySQL or SQLite. It does not see deletes.",
  ],
  [/debezium.*JdbcSink/, "Applies change events to database tables, with Debezium's settings."],
  [/aiven.*JdbcSink/, "Writes rows to database tables, with Aiven's settings."],
  [
    /JdbcSink/,
    "Writes rows to a database such as PostgreSQL, MySQL or SQLite, with Confluent's settings.",
  ],
  [/PostgresConnector/, "Captures each insert, update and delete of a PostgreSQL database (CDC)."],
  [/MySqlConnector/, "Captures each insert, update and delete of a MySQL database (CDC)."],
  [/MariaDbConnector/, "Captures each insert, update and delete of a MariaDB database (CDC)."],
  [/MongoDbConnector/, "Captures the changes of MongoDB (CDC), with Debezium's settings."],
  [/MongoSource/, "Captures the changes of MongoDB (CDC), with MongoDB's settings."],
  [/MongoSink/, "Writes documents to MongoDB."],
  [/Datagen/, "Generates sample records, such as orders and users."],
  [/FileStreamSource/, "Follows one text file, with a record for each line."],
  [/FileStreamSink/, "Appends a line for each record to one text file."],
  [/SpoolDirCsv/, "Loads the CSV files that arrive in a folder."],
  [/SpoolDirJson/, "Loads the JSON files that arrive in a folder, with a schema."],
  [/SpoolDirSchemaLessJson/, "Loads the JSON files that arrive in a folder, without a schema."],
  [/SpoolDirLineDelimited/, "Loads the text files that arrive in a folder, line by line."],
  [/SpoolDirAvro/, "Loads the Avro files that arrive in a folder."],
  [/\.FsSource/, "Reads files of several formats from a folder, HDFS or S3."],
  [/S3Source/, "Reads files from a bucket of Amazon S3 or a compatible store."],
  [/S3Sink/, "Writes files to a bucket of Amazon S3 or a compatible store."],
  [/IcebergSink/, "Keeps topics as Iceberg tables, also with updates and deletes."],
  [/GcsSource/, "Reads files from Google Cloud Storage."],
  [/GcsSink/, "Writes files to Google Cloud Storage."],
  [/AzureBlobStorageSource/, "Reads files from Azure Blob Storage."],
  [/AzureBlobStorageSink/, "Writes files to Azure Blob Storage."],
  [/Hdfs2Source/, "Reads files from HDFS, with the settings for Hadoop 2."],
  [/Hdfs3Source/, "Reads files from HDFS, with the settings for Hadoop 3."],
  [/HdfsSink/, "Writes files to HDFS, with the settings for Hadoop 2."],
  [/Hdfs3Sink/, "Writes files to HDFS, with the settings for Hadoop 3."],
  [/ElasticsearchSink/, "Indexes records as documents in Elasticsearch."],
  [/OpenSearchSink/i, "Indexes records as documents in OpenSearch."],
  [/aiven.*HttpSink/, "Sends records to an HTTP endpoint, with Aiven's settings."],
  [/confluent.*HttpSink/, "Sends records to an HTTP endpoint, with Confluent's settings."],
  [/confluent.*HttpSource/, "Polls an HTTP API for JSON, page by page."],
  [/FirestoreSink/, "Writes documents to Cloud Firestore."],
  [/FirebaseSink/, "Writes values to Firebase's Realtime Database."],
  [/SnowflakeStreamingSink/, "Streams rows into Snowflake tables."],
  [/SnowflakeSink/, "Writes rows to Snowflake tables, with the settings of the classic connector."],
  [/MirrorSource/, "Copies topics from another Kafka cluster."],
  [/MirrorCheckpoint/, "Translates the offsets of consumer groups for mirrored topics."],
  [/MirrorHeartbeat/, "Writes heartbeats that show whether a mirror works."],
];

/** Returns what the form of a new connector begins with. Empty settings are shown first. @param {string} className */
export function suggestedSettings(className) {
  // `mode` has no default, and `bulk` would repeat all rows with each poll.
  const jdbc = {
    mode: "incrementing",
    "incrementing.column.name": "",
    "table.whitelist": "",
    "topic.prefix": "db_",
  };
  return className.includes("JdbcSource") ? jdbc : undefined;
}

/** Returns "" for an unknown plugin. @param {string} className */
export function describePlugin(className) {
  return DESCRIPTIONS.find(([pattern]) => pattern.test(className))?.[1] ?? "";
}
