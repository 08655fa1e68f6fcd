package ctl

import (
	"cmp"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/cmd/control"
)

func superStreamCommands() []*command {
	var o superStreamOptions
	return []*command{
		{
			use: "add_super_stream <name> [--vhost <vhost>] [--partitions <partitions>] [--binding-keys <keys>]", minArgs: 1, maxArgs: 1,
			section: streams, tools: inStreams, short: "Creates a super stream: an exchange, its partitions and their bindings", flags: o.flags,
			run: func(c *call, args []string) error {
				body, err := o.body(c)
				if err != nil {
					return err
				}
				c.out.banner("Adding a super stream...")
				_, err = c.node.Put(c.ctx, control.Path("stream", "super-streams", c.vhost, args[0]), body)
				return c.finished(superStreamFailure(orMissing(err, noVHost(c.vhost))), "Super stream %s has been created", args[0])
			},
		},
		{
			use: "delete_super_stream <name> [--vhost <vhost>]", minArgs: 1, maxArgs: 1, section: streams, tools: inStreams,
			short: "Deletes a super stream with its partitions and their messages",
			long: "The command deletes nothing unless the exchange is direct and every stream that is bound to it is a partition. A partition's binding has " +
				"`x-stream-partition-order`, or its name consists of the exchange's name, a hyphen and its binding key. " +
				"An exchange without partitions needs the argument `x-super-stream`. `--dry-run` lists the partitions.",
			run: func(c *call, args []string) error {
				c.out.banner("Deleting a super stream...")
				err := c.node.Delete(c.ctx, control.Path("warren", "super-streams", c.vhost, args[0]), "")
				if err == nil && c.dryRun {
					err = previewSuperStreamDeletion(c, args[0])
				}
				missing := &failure{code: exitSoftware, text: fmt.Sprintf("super stream '%s' not found in vhost '%s'", args[0], c.vhost)}
				return c.finished(superStreamFailure(orMissing(err, missing)), "Super stream %s has been deleted", args[0])
			},
		},
	}
}

// superStreamPartitions returns the sorted partitions of a super stream. It fails for any other exchange.
func superStreamPartitions(c *call, name string) ([]string, error) {
	var x topology.Exchange
	if err := c.node.Get(c.ctx, control.Path("exchanges", c.vhost, name), &x); err != nil {
		return nil, err
	}
	var bindings []struct {
		Destination string
		Type        string `json:"destination_type"`
		Key         string `json:"routing_key"`
		Arguments   topology.Arguments
	}
	if err := c.node.Get(c.ctx, control.Path("exchanges", c.vhost, name, "bindings", "source"), &bindings); err != nil {
		return nil, err
	}
	var queues []struct{ VHost, Name, Type string }
	if err := c.node.Get(c.ctx, control.Path("queues", c.vhost)+"?columns=vhost,name,type", &queues); err != nil {
		return nil, err
	}
	isStream := make(map[string]bool)
	for _, q := range queues {
		if q.Type == "stream" && !inOtherVHost(q.VHost, c.vhost) {
			isStream[q.Name] = true
		}
	}
	var toStreams []*topology.Binding
	names := []string{}
	for _, b := range bindings {
		if b.Type == "queue" && isStream[b.Destination] {
			toStreams = append(toStreams, &topology.Binding{Destination: b.Destination, RoutingKey: b.Key, Arguments: b.Arguments})
			names = append(names, b.Destination)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), topology.CheckSuperStream(&x, toStreams)
}

func previewSuperStreamDeletion(c *call, name string) error {
	partitions, err := superStreamPartitions(c, name)
	if err != nil {
		return err
	}
	text := fmt.Sprintf("delete the exchange and %d stream(s)", len(partitions))
	if len(partitions) > 0 {
		text += ": " + strings.Join(partitions, ", ")
	}
	return c.wouldDo(text, row{"streams": partitions})
}

// superStreamFailure gives a refusal RabbitMQ's exit code.
func superStreamFailure(err error) error {
	if r := refusedWith(err, http.StatusBadRequest); r != nil {
		return &failure{code: exitSoftware, text: r.Reason}
	}
	return err
}

// superStreamOptions holds the flags of add_super_stream.
type superStreamOptions struct {
	partitions, clusterSize                 int
	bindingKeys, routingKeys                string
	maxLength, segmentSize, maxAge, locator string
}

func (o *superStreamOptions) flags(f *pflag.FlagSet) {
	f.IntVar(&o.partitions, "partitions", 3, "number of partitions")
	f.StringVar(&o.bindingKeys, "binding-keys", "", "comma-separated binding keys, one per partition; excludes --partitions")
	f.StringVar(&o.routingKeys, "routing-keys", "", "older name of --binding-keys")
	f.StringVar(&o.maxLength, "max-length-bytes", "", "maximum size of each partition, such as 20gb")
	f.StringVar(&o.maxAge, "max-age", "", "maximum age of messages as an ISO 8601 duration, such as PT10M30S or P5DT8H")
	f.StringVar(&o.segmentSize, "stream-max-segment-size-bytes", "", "size of the parts that retention removes at once, such as 500mb")
	f.StringVar(&o.locator, "leader-locator", "", "placement of the partitions' leaders: balanced or client-local")
	f.IntVar(&o.clusterSize, "initial-cluster-size", 0, "value of each partition's x-initial-cluster-size argument")
}

// body returns the request that creates the super stream.
func (o *superStreamOptions) body(c *call) (row, error) {
	hasKeys := c.changed("binding-keys") || c.changed("routing-keys")
	switch {
	case c.changed("binding-keys") && c.changed("routing-keys"):
		return nil, misuse("Specify --binding-keys only.")
	case hasKeys && c.changed("partitions"):
		return nil, misuse("Specify --partitions or --binding-keys, not both.")
	case o.partitions < 1:
		return nil, misuse("The partition number must be greater than 0")
	}
	arguments, err := o.arguments(c)
	if hasKeys {
		return row{"binding-keys": cmp.Or(o.bindingKeys, o.routingKeys), "arguments": arguments}, err
	}
	return row{"partitions": o.partitions, "arguments": arguments}, err
}

func (o *superStreamOptions) arguments(c *call) (row, error) {
	arguments := row{}
	for flag, text := range map[string]string{"max-length-bytes": o.maxLength, "stream-max-segment-size-bytes": o.segmentSize} {
		if !c.changed(flag) {
			continue
		}
		n, ok := informationUnits(text)
		if !ok {
			return nil, misuse("Invalid value for --" + flag + ", valid example values: 100gb, 50mb")
		}
		arguments[flag] = n
	}
	if c.changed("max-age") {
		seconds, ok := isoSeconds(o.maxAge)
		if !ok {
			return nil, misuse("Invalid value for --max-age; use an ISO 8601 duration, such as PT10M30S or P5DT8H.")
		}
		arguments["max-age"] = fmt.Sprintf("%ds", seconds)
	}
	if c.changed("leader-locator") {
		switch o.locator {
		case "client-local", "balanced", "random", "least-leaders":
			arguments["queue-leader-locator"] = o.locator
		default:
			return nil, misuse("Invalid value for --leader-locator, valid values are client-local, balanced.")
		}
	}
	if c.changed("initial-cluster-size") {
		if o.clusterSize < 1 {
			return nil, misuse("Invalid value for --initial-cluster-size, the value must be positive.")
		}
		arguments["initial-cluster-size"] = o.clusterSize
	}
	return arguments, nil
}

// informationUnits parses a positive size such as 20gb or 1GiB.
func informationUnits(text string) (bytes int64, ok bool) {
	digits := strings.TrimRightFunc(text, unicode.IsLetter)
	n, err := strconv.ParseInt(digits, 10, 64)
	unit := int64(byteUnits[cmp.Or(strings.ToLower(text[len(digits):]), "bytes")])
	return n * unit, err == nil && unit > 0 && n > 0 && n <= math.MaxInt64/unit
}

// isoDuration allows nine digits per number, so that the sum of seconds cannot overflow.
var isoDuration = regexp.MustCompile(`^P(?:(\d{1,9})Y)?(?:(\d{1,9})M)?(?:(\d{1,9})D)?(?:T(?:(\d{1,9})H)?(?:(\d{1,9})M)?(?:(\d{1,9})S)?)?$`)

// isoSeconds parses a positive ISO 8601 duration. As in RabbitMQ, a year has 365 days and a month 30.
func isoSeconds(text string) (seconds int64, ok bool) {
	numbers := isoDuration.FindStringSubmatch(text)
	if numbers == nil {
		return 0, false
	}
	const day = 86400
	for i, unit := range [...]int64{365 * day, 30 * day, day, 3600, 60, 1} {
		n, _ := strconv.ParseInt(numbers[i+1], 10, 64) // 0 for an absent number
		seconds += n * unit
	}
	return seconds, seconds > 0
}

// partitionHint returns the remedy for a missing stream that has the name of a super stream. If the lookup fails, there is no hint.
func partitionHint(c *call, name string) string {
	partitions, err := superStreamPartitions(c, name)
	if err != nil || len(partitions) == 0 {
		return ""
	}
	return "'" + name + "' is a super stream. Name one of its partitions, such as '" + partitions[0] + "'."
}
