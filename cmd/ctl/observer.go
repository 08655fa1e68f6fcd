package ctl

import (
	"cmp"
	"fmt"
	"net/url"
	"os"
	"strconv"
	"strings"
	"text/tabwriter"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
)

// observerCommand returns the replacement for RabbitMQ's observer command, a live view in the terminal.
func observerCommand() *command {
	var interval int
	return &command{
		use: "observer [--interval|-i <seconds>]", section: observability, tools: inDiagnostics, defaultTimeout: year,
		short: "Shows a live view of the node and the busiest queues and connections",
		long:  "Press Ctrl-C to exit. If the output is not a terminal, the command prints the view once and exits.",
		flags: func(f *pflag.FlagSet) { f.IntVarP(&interval, "interval", "i", 5, "seconds between refreshes") },
		run: func(c *call, _ []string) error {
			if interval < 1 {
				return misuse("--interval must be positive")
			}
			for {
				columns, lines := screen(c.out.stdout)
				o, err := observe(c, (lines-headLines)/2)
				switch {
				case err != nil:
					return err
				case columns == 0:
					return c.out.print(o.text(), o)
				}
				if _, err := fmt.Fprint(c.out.stdout, redraw(printable(o.text()), columns, lines)); err != nil {
					return err
				}
				if err := c.pause(time.Duration(interval) * time.Second); err != nil {
					return err
				}
			}
		},
	}
}

// headLines is the number of lines in the observer view that are not queue or connection rows.
const headLines = 12

// screen returns the terminal size. If out is not a terminal, it returns 0 columns and a fixed number of lines.
func screen(out any) (columns, lines int) {
	if f, ok := out.(*os.File); ok {
		if columns, lines, ok := terminalSize(f); ok {
			return max(columns, 40), max(lines, headLines+6)
		}
	}
	return 0, 40
}

// redraw returns the terminal output that replaces the previous view with text. It clips the text to prevent wrapping and scrolling.
func redraw(text string, columns, lines int) string {
	const home, clearLine, clearRest = "\x1b[H", "\x1b[K", "\x1b[J"
	shown := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
	shown = shown[:min(len(shown), lines)]
	for i, line := range shown {
		if runes := []rune(line); len(runes) > columns {
			shown[i] = string(runes[:columns])
		}
	}
	return home + strings.Join(shown, clearLine+"\r\n") + clearLine + clearRest
}

// rate is a recent per-second rate from the API.
type rate struct {
	Rate float64 `json:"rate"`
}

// traffic holds the message rates from the API.
type traffic struct {
	Published rate `json:"publish_details"`
	Confirmed rate `json:"confirm_details"`
	Delivered rate `json:"deliver_get_details"`
	Acked     rate `json:"ack_details"`
}

// observed is the data for one refresh of the view.
type observed struct {
	At     string  `json:"at"`
	Node   string  `json:"node"`
	Uptime int64   `json:"uptime"` // seconds
	Memory uint64  `json:"mem_used"`
	Limit  uint64  `json:"mem_limit"`
	Disk   uint64  `json:"disk_free"`
	Files  uint64  `json:"fd_used"`
	Alarms []alarm `json:"alarms"`

	Cluster struct {
		Name   string         `json:"cluster_name"`
		Self   string         `json:"node"`
		Totals map[string]int `json:"object_totals"`
		Queues struct {
			Messages uint64 `json:"messages"`
			Ready    uint64 `json:"messages_ready"`
			Unacked  uint64 `json:"messages_unacknowledged"`
		} `json:"queue_totals"`
		Traffic traffic `json:"message_stats"`
	} `json:"cluster"`
	Queues []struct {
		VHost     string  `json:"vhost"`
		Name      string  `json:"name"`
		Messages  uint64  `json:"messages"`
		Consumers int     `json:"consumers"`
		Traffic   traffic `json:"message_stats"`
	} `json:"queues"`
	Connections []struct {
		Name     string `json:"name"`
		User     string `json:"user"`
		Channels int    `json:"channels"`
		From     rate   `json:"recv_oct_details"`
		To       rate   `json:"send_oct_details"`
	} `json:"connections"`
}

// observe takes one sample. The argument limits both the number of queues and the number of connections.
func observe(c *call, most int) (*observed, error) {
	o := &observed{At: time.Now().Format(time.TimeOnly)}
	if err := c.node.Get(c.ctx, control.Path("overview"), &o.Cluster); err != nil {
		return nil, err
	}
	nodes, err := c.node.nodes()
	if err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if n.Name == o.Cluster.Self {
			o.Node, o.Uptime, o.Memory, o.Limit, o.Disk, o.Files = n.Name, n.Uptime/1000, n.MemUsed, n.MemLimit, n.DiskFree, n.FDUsed
		}
	}
	o.Alarms = alarms(nodes)
	if err := busiest(c, control.Path("queues", "detailed"), "message_stats.publish_details.rate", most, &o.Queues); err != nil {
		return nil, err
	}
	return o, busiest(c, control.Path("connections"), "recv_oct_details.rate", most, &o.Connections)
}

// busiest fetches the top items of an API list, ranked by the given rate.
func busiest(c *call, path, rate string, most int, into any) error {
	page := struct {
		Items any `json:"items"`
	}{into}
	query := url.Values{"page": {"1"}, "page_size": {strconv.Itoa(most)}, "sort": {rate}, "sort_reverse": {"true"}}
	return c.node.Get(c.ctx, path+"?"+query.Encode(), &page)
}

func (o *observed) text() string {
	var b strings.Builder
	mib := func(n uint64) string { return fmt.Sprintf("%.0f MiB", float64(n)/(1<<20)) }
	all, flow := &o.Cluster, &o.Cluster.Traffic
	fmt.Fprintf(&b, "%s  node %s in cluster %s, up %v\n", o.At, o.Node, all.Name, time.Duration(o.Uptime)*time.Second)
	fmt.Fprintf(&b, "memory %s of %s, disk free %s, file descriptors %d\n", mib(o.Memory), mib(o.Limit), mib(o.Disk), o.Files)
	fmt.Fprintf(&b, "alarms: %s\n\n", cmp.Or(strings.Join(texts(o.Alarms), ", "), "none"))
	fmt.Fprintf(&b, "%d connections, %d channels, %d consumers, %d queues\n", all.Totals["connections"],
		all.Totals["channels"], all.Totals["consumers"], all.Totals["queues"])
	fmt.Fprintf(&b, "%d messages: %d ready, %d unacknowledged\n", all.Queues.Messages, all.Queues.Ready, all.Queues.Unacked)
	fmt.Fprintf(&b, "messages/s: %.1f published, %.1f confirmed, %.1f delivered, %.1f acknowledged\n",
		flow.Published.Rate, flow.Confirmed.Rate, flow.Delivered.Rate, flow.Acked.Rate)
	t := tabwriter.NewWriter(&b, 0, 0, 2, ' ', 0)
	fmt.Fprint(t, "\nqueue\tmessages\tpublished/s\tdelivered/s\tconsumers\n")
	for _, q := range o.Queues {
		fmt.Fprintf(t, "%s\t%d\t%.1f\t%.1f\t%d\n", printable(escape(q.VHost+" "+q.Name)), q.Messages, q.Traffic.Published.Rate, q.Traffic.Delivered.Rate, q.Consumers)
	}
	fmt.Fprint(t, "\nconnection\tuser\tchannels\tkB/s from client\tkB/s to client\n")
	for _, conn := range o.Connections {
		fmt.Fprintf(t, "%s\t%s\t%d\t%.1f\t%.1f\n", escape(conn.Name), printable(escape(conn.User)), conn.Channels, conn.From.Rate/1000, conn.To.Rate/1000)
	}
	t.Flush() // writing to a strings.Builder cannot fail
	return b.String()
}
