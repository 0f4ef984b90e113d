// fluentd-collector is the log collector of one node. It writes to Kafka what Docker's logging driver `fluentd` sends.
//
// It stands in for fluentd as it was commonly set up in 2019, with a buffer in memory and `overflow_action block`. While Kafka is away the
// buffer fills, the collector stops reading, and dockerd blocks.
//
//	fluentd-collector SOCKET KAFKA
//
// The app's lines go to the topic `logs`, with the node's name and the time. Those of other containers go to `containers` unchanged.
package main

import (
	"context"
	"fmt"
	"log"
	"net"
	"os"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kversion"
	"github.com/vmihailenco/msgpack/v5"
)

const (
	// This many lines can wait for Kafka. An outage of hours fills any buffer; this one fills in seconds, as the lab's outage is short.
	bufferLines = 500
	appLine     = `{"pod": "`
)

type collector struct {
	kafka *kgo.Client
	node  string
}

func main() {
	if len(os.Args) != 3 {
		log.Fatal("usage: fluentd-collector SOCKET KAFKA")
	}
	socket, broker := os.Args[1], os.Args[2]
	node, err := os.Hostname()
	check(err)
	kafka, err := kgo.NewClient(
		kgo.SeedBrokers(broker),
		// The broker advertises an address that only the lab's host has; there is one broker.
		kgo.Dialer(func(ctx context.Context, network, _ string) (net.Conn, error) {
			return (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, network, broker)
		}),
		kgo.MaxBufferedRecords(bufferLines),
		kgo.AllowAutoTopicCreation(),
		kgo.UnknownTopicRetries(-1),
		// Each run has a new broker, which does not know earlier producer ids.
		kgo.DisableIdempotentWrite(),
		// Clients after 2019 address a topic by its id, which changes with the next run's broker.
		kgo.MaxVersions(kversion.V2_1_0()),
		// Like fluentd by default, the collector does not compress.
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.RetryBackoffFn(func(int) time.Duration { return time.Second }),
	)
	check(err)
	one := &collector{kafka: kafka, node: node}

	_ = os.Remove(socket)
	listener, err := net.Listen("unix", socket)
	check(err)
	for {
		connection, err := listener.Accept()
		check(err)
		go one.serve(connection)
	}
}

// serve reads one container's lines: messages of the Forward protocol, [tag, time, record, option].
func (c *collector) serve(connection net.Conn) {
	defer connection.Close()
	messages := msgpack.NewDecoder(connection)
	for {
		length, err := messages.DecodeArrayLen()
		if err != nil {
			return // the container ended
		}
		var line string
		for place := range length {
			if place != 2 {
				err = messages.Skip()
			} else {
				line, err = logOf(messages)
			}
			if err != nil {
				log.Printf("invalid message: %v", err)
				return
			}
		}
		c.ship(line)
	}
}

// logOf reads a record, and returns its field `log`.
func logOf(messages *msgpack.Decoder) (string, error) {
	fields, err := messages.DecodeMapLen()
	line := ""
	for range max(fields, 0) {
		name, failed := messages.DecodeString()
		if failed != nil {
			return "", failed
		}
		value, failed := messages.DecodeString()
		if failed != nil {
			return "", failed
		}
		if name == "log" {
			line = value
		}
	}
	return line, err
}

// ship blocks while the buffer is full.
func (c *collector) ship(line string) {
	rest, isApp := strings.CutPrefix(line, appLine)
	pod, _, _ := strings.Cut(rest, `"`)
	record := &kgo.Record{Topic: "containers", Value: []byte(line)}
	if isApp {
		now := float64(time.Now().UnixMicro()) / 1e6
		record.Topic, record.Key = "logs", []byte(pod)
		record.Value = fmt.Appendf(nil, `%s, "host": %q, "shipped_at": %.6f}`, strings.TrimSuffix(line, "}"), c.node, now)
	}
	c.kafka.Produce(context.Background(), record, func(_ *kgo.Record, err error) {
		if err != nil {
			log.Printf("lost a line: %v", err)
		}
	})
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
