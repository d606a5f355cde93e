// Prints what pgx reads in each of its modes. The argument is the URL of a server.
package main

import (
	"context"
	"fmt"
	"os"

	"github.com/jackc/pgx/v5"
)

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func show(rows pgx.Rows, err error) {
	for must(rows, err).Next() {
		fmt.Println(must(rows.Values())...)
	}
	must(0, rows.Err())
	fmt.Println(rows.CommandTag())
}

func main() {
	ctx := context.Background()
	connection := must(pgx.Connect(ctx, os.Args[1]))
	must(0, connection.Ping(ctx))
	for mode := pgx.QueryExecModeCacheStatement; mode <= pgx.QueryExecModeSimpleProtocol; mode++ {
		for range 10 {
			show(connection.Query(ctx, "SELECT * FROM kinds WHERE id = ANY($1) ORDER BY id", mode, []int32{1, 2, 3, 4}))
		}
	}
	batch := &pgx.Batch{}
	batch.Queue("SELECT count(*) FROM orders WHERE price > $1", 5)
	batch.Queue("SELECT label FROM kinds WHERE id = $1", 1)
	results := connection.SendBatch(ctx, batch)
	show(results.Query())
	show(results.Query())
	must(0, results.Close())
	fmt.Println(must(connection.PgConn().CopyTo(ctx, os.Stdout, "COPY (TABLE kinds ORDER BY id) TO STDOUT")))
}
