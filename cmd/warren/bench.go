package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/bench"
)

// benchURLVariable is an alternative to --url. Unlike the flag, it does not expose the password in the process list.
const benchURLVariable = "WARREN_BENCH_URL"

// benchOptions are the flags of `warren bench`.
type benchOptions struct {
	bench.Config
	caFile, certFile, keyFile string
	json                      bool
}

func benchCommand() *cobra.Command {
	o := benchOptions{Config: bench.DefaultConfig()}
	cmd := &cobra.Command{
		Use:   "bench",
		Short: "Measure the throughput and latency of a broker",
		Args: func(_ *cobra.Command, args []string) error {
			if len(args) > 0 { // do not print the argument: it is probably a URL with a password
				return errors.New("bench takes no arguments; pass the broker's address with --url")
			}
			return nil
		},
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.resolve(cmd.Flags()); err != nil {
				return err
			}
			return runBench(cmd, &o)
		},
	}
	o.register(cmd.Flags())
	setHelp(cmd, benchHelp)
	cmd.SetFlagErrorFunc(func(_ *cobra.Command, err error) error {
		text, _, numeric := strings.Cut(err.Error(), "strconv.")
		if numeric {
			text += "use a plain number within the flag's limits"
		}
		return fmt.Errorf("%s; see warren bench --help", text)
	})
	return cmd
}

// register defines the flags described in benchHelp. The short flags are the same as in RabbitMQ PerfTest.
func (o *benchOptions) register(f *pflag.FlagSet) {
	f.StringArrayVarP(&o.URLs, "url", "H", o.URLs, "Broker URLs")
	f.StringVar(&o.caFile, "cacert", "", "Certificate authorities to trust")
	f.StringVar(&o.certFile, "cert", "", "Client certificate")
	f.StringVar(&o.keyFile, "key", "", "Private key of the client certificate")
	f.IntVarP(&o.Publishers, "publishers", "x", o.Publishers, "Number of publishers")
	f.IntVarP(&o.SizeBytes, "size", "s", o.SizeBytes, "Message size in bytes")
	f.Float64VarP(&o.Rate, "rate", "r", o.Rate, "Messages per second for each publisher")
	f.IntVarP(&o.ConfirmWindow, "confirm", "c", o.ConfirmWindow, "Unconfirmed messages for each publisher")
	f.IntVar(&o.BatchSize, "batch-size", 0, "Most messages in one frame of the stream protocol")
	f.BoolVar(&o.Replay, "replay", false, "Consume a stream from its first offset")
	f.IntVarP(&o.Consumers, "consumers", "y", o.Consumers, "Number of consumers")
	f.IntVarP(&o.Prefetch, "prefetch", "q", o.Prefetch, "Unacknowledged messages for each consumer")
	f.BoolVarP(&o.AutoAck, "autoack", "a", false, "Consume without acknowledgements")
	f.IntVarP(&o.AckEvery, "multi-ack-every", "A", o.AckEvery, "Most messages that one acknowledgement covers")
	f.IntVar(&o.Queues, "queues", o.Queues, "Number of temporary queues")
	f.StringArrayVarP(&o.QueueNames, "queue", "u", nil, "Name of a queue to use")
	f.StringVar(&o.QueueType, "queue-type", o.QueueType, "Type of the queues to create")
	f.BoolVar(&o.KeepQueues, "keep", false, "Keep the queues that the run created")
	f.VarP((*secondsFlag)(&o.Duration), "duration", "z", "Time to measure")
	f.Int64VarP(&o.Count, "count", "C", 0, "Messages for each publisher")
	f.Var((*secondsFlag)(&o.Warmup), "warmup", "Time to run before measuring")
	f.Var((*secondsFlag)(&o.Timeout), "timeout", "Longest wait for the broker")
	f.BoolVar(&o.json, "json", false, "Print the result as JSON")
}

// resolve applies the defaults that depend on other flags, and reads the TLS files.
func (o *benchOptions) resolve(flags *pflag.FlagSet) (err error) {
	if urls := os.Getenv(benchURLVariable); urls != "" && !flags.Changed("url") {
		o.URLs = []string{urls}
	}
	o.URLs = splitURLs(o.URLs)
	if flags.Changed("count") && o.Count > 0 && !flags.Changed("duration") {
		o.Duration = 0
	}
	if flags.Changed("queue") && !flags.Changed("queues") {
		o.Queues = 0
	}
	if o.AutoAck && flags.Changed("prefetch") {
		return errors.New("--prefetch has no effect with --autoack; remove one of the two flags")
	}
	if err := o.resolveProtocol(flags); err != nil {
		return err
	}
	if o.caFile != "" || o.certFile != "" || o.keyFile != "" {
		o.TLS, err = o.loadTLS()
	}
	return err
}

// resolveProtocol applies the stream protocol's defaults, and refuses the flags that it does not use.
func (o *benchOptions) resolveProtocol(flags *pflag.FlagSet) error {
	if flags.Changed("batch-size") && o.BatchSize == 0 {
		return errors.New("--batch-size 0 is out of range; use 1 or more")
	}
	if !o.UsesStreamProtocol() {
		return nil
	}
	if flags.Changed("prefetch") || (flags.Changed("queue-type") && o.QueueType != "stream") {
		return errors.New("the stream protocol has no prefetch limit and only one queue type; remove --prefetch and --queue-type")
	}
	if !flags.Changed("confirm") {
		o.ConfirmWindow = bench.DefaultStreamWindow
	}
	return nil
}

// splitURLs splits comma-separated lists of URLs. A comma is a separator only before a URL scheme, because passwords and names may contain
// commas.
func splitURLs(lists []string) (urls []string) {
	for _, list := range lists {
		for i, part := range strings.Split(list, ",") {
			if i > 0 && !strings.Contains(part, "://") {
				urls[len(urls)-1] += "," + part
			} else {
				urls = append(urls, strings.TrimSpace(part))
			}
		}
	}
	return urls
}

func (o *benchOptions) loadTLS() (*tls.Config, error) {
	config := new(tls.Config)
	if o.caFile != "" {
		pem, err := tlsfiles.ReadText(o.caFile)
		if err != nil {
			return nil, fmt.Errorf("cannot read --cacert: %w", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("--cacert %s contains no certificate; use a PEM file", o.caFile)
		}
	}
	if (o.certFile == "") != (o.keyFile == "") {
		return nil, errors.New("a client certificate needs both --cert and --key")
	}
	if o.certFile != "" {
		certificate, err := tlsfiles.LoadKeyPair(o.certFile, o.keyFile)
		if err != nil {
			return nil, fmt.Errorf("cannot load --cert %s with --key %s: %w", o.certFile, o.keyFile, err)
		}
		config.Certificates = []tls.Certificate{certificate}
	}
	return config, nil
}

func runBench(cmd *cobra.Command, o *benchOptions) error {
	// Ignore SIGPIPE, so that the benchmark can still delete its queues if its output is closed. A second Ctrl-C forces an exit, but not if
	// it comes right after the first, because timeout(1) and some other wrappers deliver each signal twice.
	signal.Ignore(syscall.SIGPIPE)
	defer context.AfterFunc(cmd.Context(), func() {
		time.AfterFunc(time.Second, func() { signal.Reset(os.Interrupt, syscall.SIGTERM) })
	})()

	result, err := bench.Run(cmd.Context(), o.Config, cmd.ErrOrStderr())
	switch {
	case result == nil:
		return err
	case o.json:
		return errors.Join(err, result.WriteJSON(cmd.OutOrStdout()))
	}
	return errors.Join(err, result.WriteTable(cmd.OutOrStdout()))
}

// secondsFlag is a duration flag. Like PerfTest's -z, it also accepts a plain number of seconds.
type secondsFlag time.Duration

func (s *secondsFlag) String() string { return time.Duration(*s).String() }
func (s *secondsFlag) Type() string   { return "duration" }

func (s *secondsFlag) Set(text string) error {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	d, err := time.ParseDuration(text)
	if err != nil {
		return errors.New("use a number of seconds, or a duration such as 90s or 5m")
	}
	*s = secondsFlag(d)
	return nil
}

const benchHelp = `Measure the throughput and latency of Warren, RabbitMQ or another AMQP 0-9-1 broker.
The command creates temporary queues, runs publishers and consumers, and deletes the queues again.

Usage:
  warren bench [flags]

Examples:
  # Find the maximum throughput of the local broker.
  warren bench

  # Measure latency at 2,000 messages per second, with clients on two nodes.
  warren bench -x 4 -r 500 --warmup 5s -z 60 --url amqp://app:secret@n1,amqp://app:secret@n2

Broker:
  -H, --url list             amqp[s]://user:password@host:port/vhost, comma separated or repeated
                             (default: $WARREN_BENCH_URL, or amqp://localhost:5672 as guest)
      --cacert path          Certificate authorities to trust for amqps (default: the system's)
      --cert, --key path     Client certificate and its private key
      --timeout time         Fail if the broker makes no progress for this long (default: 15s)

Publishers:
  -x, --publishers number    Publishers, each with its own connection (default: 1)
  -s, --size bytes           Message size; end-to-end latency needs at least 12 (default: 1024)
  -r, --rate number          Messages per second for each publisher; 0 is unlimited (default: 0)
  -c, --confirm number       Unconfirmed messages for each publisher; 1 waits for every confirm,
                             and 0 disables confirms (default: 256)

Consumers:
  -y, --consumers number     Consumers, each with its own connection (default: 1)
  -q, --prefetch number      Unacknowledged messages for each consumer and queue; 0 is unlimited
                             (default: 1000)
  -A, --multi-ack-every n    Acknowledge up to this many messages at once (default: 1)
  -a, --autoack              Consume without acknowledgements

Stream protocol (with a rabbitmq-stream:// or rabbitmq-stream+tls:// URL; -c defaults to 10000):
      --batch-size number    Most messages in one Publish frame (default: 100)
      --replay               With -x 0, consume the streams named by -u from their first offset

Queues:
      --queues number        Temporary queues to create (default: 1)
      --queue-type type      quorum, classic, stream, transient or default (default: quorum)
  -u, --queue name           Use this queue instead, and create it if needed; repeatable.
                             Consumers remove the messages that are already in it.
      --keep                 Keep the queues that the run created

Run:
  -z, --duration time        Time to measure; 0 runs until Ctrl-C (default: 10s, or 0 with --count)
  -C, --count number         Messages for each publisher; with -x 0, total messages to consume.
                             With -x 0, the run waits for all of them unless --duration is set.
      --warmup time          Time to run before measuring (default: 0s)
      --json                 Print the result as JSON

The short flags are RabbitMQ PerfTest's, but some long names and defaults differ.
With --rate, latency is measured from each message's scheduled send time, so stalls count in full.
Progress goes to standard error. The exit status is 0 on success, 130 after an interrupt, and 1
if the run failed or the broker nacked, returned or lost messages.
`
