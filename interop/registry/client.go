// Command client runs franz-go's registry client against the URL in its argument. dev/harness/src/interop/registry.rs runs it.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

func expect(found, expected any) {
	if fmt.Sprint(found) != fmt.Sprint(expected) {
		log.Panicf("found %v, expected %v", found, expected)
	}
}

func expectError(err error, expected *sr.Error) {
	var response *sr.ResponseError
	if !errors.As(err, &response) || response.ErrorCode != expected.Code {
		log.Panicf("found %v, expected %v", err, expected)
	}
}

func main() {
	client := must(sr.NewClient(sr.URLs(os.Args[1]), sr.HTTPClient(&http.Client{Timeout: time.Minute})))
	ctx := context.Background()
	expect(len(must(client.SupportedTypes(ctx))), 3)

	money := sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Money { int64 cents = 1; }`}
	first := must(client.CreateSchema(ctx, "go/money.proto", money))
	expect(first.Version, 1)
	bill := sr.Schema{
		Type:       sr.TypeProtobuf,
		Schema:     `syntax = "proto3"; import "money.proto"; message Bill { Money sum = 1; }`,
		References: []sr.SchemaReference{{Name: "money.proto", Subject: first.Subject, Version: 1}},
	}
	second := must(client.CreateSchema(ctx, "go-bills", bill))
	expect(must(client.LookupSchema(ctx, "go-bills", bill)).ID, second.ID)
	expect(must(client.SchemaByID(ctx, second.ID)).References, bill.References)
	expect(must(client.SchemaTextByID(ctx, first.ID)), first.Schema.Schema)
	expect(must(client.SchemaTextByVersion(ctx, first.Subject, -1)), first.Schema.Schema)
	expect(must(client.SchemaReferences(ctx, first.Subject, 1))[0].Subject, "go-bills")
	expect(must(client.Subjects(sr.WithParams(ctx, sr.SubjectPrefix("go"), sr.Limit(1)))), []string{"go-bills"})

	changed := sr.Schema{Type: sr.TypeProtobuf, Schema: `syntax = "proto3"; message Money { string cents = 1; }`}
	verdict := must(client.CheckCompatibility(sr.WithParams(ctx, sr.Verbose), first.Subject, -1, changed))
	expect([]bool{verdict.Is, len(verdict.Messages) > 0}, []bool{false, true})
	_, err := client.CreateSchema(ctx, first.Subject, changed)
	expectError(err, sr.ErrIncompatibleSchema)
	set := client.SetCompatibility(ctx, sr.SetCompatibility{Level: sr.CompatNone}, first.Subject)[0]
	expect(must(set.Level, set.Err), sr.CompatNone)
	expect(must(client.CreateSchema(ctx, first.Subject, changed)).Version, 2)
	expect(len(must(client.Schemas(ctx, first.Subject))), 2)
	check(client.ResetCompatibility(ctx, first.Subject)[0].Err)
	global := client.Compatibility(ctx)[0]
	expect(must(global.Level, global.Err), sr.CompatBackward)

	expectError(client.DeleteSchema(ctx, first.Subject, 1, sr.SoftDelete), sr.ErrReferenceExists)
	expect(must(client.DeleteSubject(ctx, "go-bills", sr.SoftDelete)), []int{1})
	expect(must(client.SubjectVersions(sr.WithParams(ctx, sr.ShowDeleted), "go-bills")), []int{1})
	expect(must(client.DeleteSubject(ctx, "go-bills", sr.HardDelete)), []int{1})
	_, err = client.SchemaByID(ctx, second.ID)
	expectError(err, sr.ErrSchemaNotFound)

	inContext := sr.InContext(ctx, ".go")
	check(client.SetMode(inContext, sr.ModeImport)[0].Err)
	imported := must(client.CreateSchemaWithIDAndVersion(inContext, "names", sr.Schema{Schema: `"string"`}, 70, 7))
	expect([]any{imported.Subject, imported.ID, imported.Version}, []any{":.go:names", 70, 7})
	check(client.ResetMode(inContext)[0].Err)
	expect(must(client.CreateSchema(inContext, "more", sr.Schema{Schema: `"long"`})).ID, 71)
	expect(must(client.Contexts(sr.WithParams(ctx, sr.ContextPrefix(".go")))), []string{".go"})
}
