// Command login runs franz-go with TLS and SASL. dev/harness/src/interop/security.rs says what the arguments and the output are.
package main

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

func main() {
	for _, login := range os.Args[2:] {
		switch err := exchange(os.Args[1], strings.Split(login, ",")); {
		case err == nil:
			fmt.Println("ok")
		case errors.Is(err, kerr.SaslAuthenticationFailed):
			fmt.Println("refused:", err)
		default:
			fmt.Println("failed:", err)
		}
	}
}

func options(folder string, login []string) ([]kgo.Opt, error) {
	mechanism, user, secret := login[2], login[3], login[4]
	all := []kgo.Opt{kgo.SeedBrokers(login[0]), kgo.AllowAutoTopicCreation(), kgo.RecordPartitioner(kgo.ManualPartitioner())}
	if strings.HasSuffix(login[1], "SSL") {
		issuer, err := os.ReadFile(folder + "/ca.pem")
		if err != nil {
			return nil, err
		}
		config := &tls.Config{RootCAs: x509.NewCertPool(), MinVersion: tls.VersionTLS12}
		config.RootCAs.AppendCertsFromPEM(issuer)
		if mechanism == "CERTIFICATE" {
			own, err := tls.LoadX509KeyPair(folder+"/"+user+".pem", folder+"/"+user+".key")
			if err != nil {
				return nil, err
			}
			config.Certificates = []tls.Certificate{own}
		}
		all = append(all, kgo.DialTLSConfig(config))
	}
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: user, Pass: secret}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: user, Pass: secret}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: user, Pass: secret}.AsSha512Mechanism(),
		"TOKEN":         scram.Auth{User: user, Pass: secret, IsToken: true}.AsSha256Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: secret}.AsMechanism(),
	}
	if chosen, isSasl := mechanisms[mechanism]; isSasl {
		all = append(all, kgo.SASL(chosen))
	}
	return all, nil
}

func exchange(folder string, login []string) error {
	topic, value := login[5], bytes.Repeat([]byte("x"), 100_000)
	pause, err := time.ParseDuration(login[6] + "ms")
	if err != nil {
		return err
	}
	all, err := options(folder, login)
	if err != nil {
		return err
	}
	client, err := kgo.NewClient(append(all, kgo.ProducerBatchCompression(kgo.NoCompression()))...)
	if err != nil {
		return err
	}
	defer client.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := client.Ping(ctx); err != nil {
		return err
	}
	for _, wait := range []time.Duration{0, pause} {
		time.Sleep(wait)
		if err := client.ProduceSync(ctx, &kgo.Record{Topic: topic, Value: value}).FirstErr(); err != nil {
			return err
		}
	}
	client.AddConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().AtStart()}})
	for count := 0; count < 2; {
		fetches := client.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for _, record := range fetches.Records() {
			if !bytes.Equal(record.Value, value) {
				return errors.New("a value has changed")
			}
			count++
		}
	}
	return nil
}
