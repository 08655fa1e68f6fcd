package ctl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/cmd/control"
	"github.com/warrenmq/warren/cmd/migrate"
	"github.com/warrenmq/warren/internal/errcode"
)

const (
	migrateTimeout = 30 * 24 * 3600 // seconds
	maxParallel    = 64
	// progressLineEvery is the interval between progress lines if standard error is not a terminal.
	progressLineEvery = 5 * time.Second
)

// migrateOptions are the flags of migrate.
type migrateOptions struct {
	from   target // connection options for the source broker
	queues string
	migrate.Config
}

func migrateCommands() []*command {
	var o migrateOptions
	return []*command{{
		use: "migrate --from <url> [--dry-run] [--vhost <vhost>] [--queues <pattern>]", section: definitions, defaultTimeout: migrateTimeout,
		short: "Moves the definitions and messages of a running RabbitMQ cluster to Warren",
		long: "The command reports what will behave differently, imports the definitions, moves the messages of all queues and compares the counts. " +
			"With --dry-run, it stops after the report. It covers all virtual hosts unless you pass --vhost.\n\n" +
			"A message is removed from the source only after Warren has confirmed it. After an interruption, run the same command again. " +
			"The exit code is 69 if a definition was not imported, messages remain at the source, or the counts do not match.",
		flags: o.flags,
		run:   func(c *call, _ []string) error { return runMigration(c, &o) },
	}}
}

func (o *migrateOptions) flags(f *pflag.FlagSet) {
	f.StringVar(&o.from.url, "from", "", "HTTP API address of the source with an administrator, such as https://admin@rabbit:15671 (env WARREN_FROM)")
	f.StringVar(&o.from.passwordFile, "from-password-file", "", "file that contains the password for --from; the URL or WARREN_FROM_PASSWORD can hold it instead")
	f.StringVar(&o.from.ca, "from-cacert", "", "PEM file of CA certificates used to verify the source's certificate")
	f.StringVar(&o.from.cert, "from-cert", "", "PEM file of the TLS client certificate for the source")
	f.StringVar(&o.from.key, "from-key", "", "PEM file of the private key for --from-cert")
	f.BoolVar(&o.from.insecure, "from-insecure", false, "do not verify the source's TLS certificate")
	f.StringVar(&o.Source.AMQP, "from-amqp", "",
		"AMQP URI of the source, such as amqps://rabbit:5671 (default: the host of --from and the port that the source reports)")
	f.StringVar(&o.SourceStream, "from-stream", "",
		"stream protocol URI of the source, such as rabbitmq-stream://rabbit:5552, or none to read streams over AMQP (default: the port that the source reports)")
	f.StringVar(&o.Target.AMQP, "to-amqp", "", "AMQP URI of Warren; if it names no user, a temporary one is created (default: the node's own listener)")
	f.StringVar(&o.queues, "queues", "", "regular expression; only the messages of matching queues are moved")
	f.BoolVar(&o.SkipMessages, "definitions-only", false, "import the definitions and move no messages")
	f.BoolVar(&o.SkipDefinitions, "messages-only", false, "move messages to the queues that Warren has, and import no definitions")
	f.StringVar(&o.StateFile, "state", "warren-migrate.state", "file that records the progress, so that the migration can be resumed")
	f.IntVar(&o.Parallel, "parallel", 4, "number of queues to move at the same time")
	f.BoolVar(&o.AcceptMissing, "accept-missing", false,
		"report undelivered stream offsets and messages that are missing in Warren, but do not fail because of them")
	f.BoolVar(&o.NoAMQP10, "no-amqp10", false, "read messages only over AMQP 0-9-1, which is faster but converts any AMQP 1.0 messages")
	f.BoolVar(&o.IgnoreDeliveryLimit, "ignore-delivery-limit", false, "move a queue even if an interruption could exceed its delivery limit at the source")
}

// configure checks the flags and completes the configuration.
func (o *migrateOptions) configure(c *call) (err error) {
	o.from.url = cmp.Or(o.from.url, c.env("WARREN_FROM"))
	o.from.env = func(name string) string { return c.env(strings.Replace(name, "WARREN_", "WARREN_FROM_", 1)) }
	from, err := url.Parse(o.from.url)
	switch {
	case err != nil || (from.Scheme != "http" && from.Scheme != "https") || from.Host == "" ||
		from.User.Username() == "" || strings.Contains(from.Path+from.RawQuery+from.Fragment, "@"):
		return misuse("--from must be the address of the source's HTTP API with a user, such as http://admin@rabbit:15672. " +
			"Percent-encode special characters in a password.")
	case o.SkipDefinitions && o.SkipMessages:
		return misuse("--definitions-only and --messages-only cannot be used together.")
	case o.SkipMessages && o.queues != "":
		return misuse("--queues selects the messages to move, so it cannot be used with --definitions-only.")
	case o.Parallel < 1 || o.Parallel > maxParallel:
		return misuse(fmt.Sprintf("--parallel must be between 1 and %d.", maxParallel))
	}
	for _, name := range []string{"parallel", "accept-missing", "ignore-delivery-limit", "no-amqp10", "from-amqp", "from-stream", "to-amqp"} {
		if o.SkipMessages && c.changed(name) {
			return misuse("--" + name + " applies only to moving messages, so it cannot be used with --definitions-only.")
		}
	}
	if o.queues != "" {
		if o.Queues, err = regexp.Compile(o.queues); err != nil {
			return misuse("invalid --queues: " + err.Error())
		}
	}
	if c.changed("vhost") {
		o.VHost = c.vhost
	}
	if o.Source.API, err = o.from.remote(o.from.url); err == nil {
		err = o.from.describe(&o.Source)
	}
	if err != nil { // the error is about the source broker, so name its flags: --from-url instead of --url
		return misuse(strings.ReplaceAll(err.Error(), "--", "--from-"))
	}
	o.Target.API = c.node.Client
	return c.describe(&o.Target)
}

// describe fills in the credentials and TLS settings of an endpoint.
func (t *target) describe(e *migrate.Endpoint) (err error) {
	if e.TLS, err = t.tls(); err != nil {
		return err
	}
	if e.User, e.Password = e.API.Login(); e.API.IsLocal() {
		e.Password, err = t.userPassword() // the user in --to-amqp needs a password, even though the control socket does not
	}
	return err
}

func runMigration(c *call, o *migrateOptions) error {
	if err := o.configure(c); err != nil {
		return err
	}
	m, err := migrate.Prepare(c.ctx, o.Config)
	if err == nil && c.dryRun {
		err = m.Check(c.ctx, c.node.Unchecked)
	}
	if err != nil {
		return migrationFailure(c, err, "Nothing was changed.")
	}
	report := migrationReport{Result: "ok", DryRun: c.dryRun, Plan: &m.Plan}
	if c.formatter != "json" && !c.silent {
		if _, err := fmt.Fprint(c.out.stdout, printable(planText(&m.Plan))); err != nil {
			return err
		}
	}
	if c.dryRun {
		return c.out.print("Dry run: nothing was changed.", report)
	}
	done := showMigration(c, m)
	report.Comparison, err = m.Run(c.ctx)
	done()
	if report.Comparison == nil {
		return migrationFailure(c, err, fmt.Sprintf("This run moved %d messages. Run the same command again to continue.", m.Progress().Moved))
	}
	if err != nil {
		c.out.warn(err.Error())
	}
	if !report.Comparison.OK() {
		report.Result = "incomplete"
	}
	if err := c.out.print(comparisonText(report.Comparison, o.SkipMessages), report); err != nil || report.Comparison.OK() {
		return err
	}
	return &failure{code: exitUnavailable, text: "The migration is incomplete. Fix the causes listed above, and run the same command again."}
}

// migrationFailure converts err to a *failure. It keeps the error text, because the text says which broker failed.
func migrationFailure(c *call, err error, outcome string) error {
	f := &failure{code: exitUnavailable, text: err.Error() + "\n" + outcome}
	refusal, refused := errors.AsType[*control.Refusal](err)
	switch {
	case errors.Is(c.ctx.Err(), context.Canceled):
		f.code, f.text, f.bare = exitInterrupted, "Interrupted. "+outcome, true
	case c.ctx.Err() != nil:
		f.code, f.text = exitTempFail, fmt.Sprintf("The timeout of %v seconds has expired. %s", c.timeout, outcome)
	case refused && c.failureOf(refusal).code == exitNoPerm:
		f.code, f.reason = exitNoPerm, errcode.Of(err).Code
	}
	f.json = map[string]any{"result": "error", "message": f.text}
	return f
}

// showMigration shows the progress on standard error until done is called. It draws a bar on a terminal and prints plain lines otherwise.
func showMigration(c *call, m *migrate.Migration) (done func()) {
	if c.out.terse() {
		return func() {}
	}
	terminal, interval := isTerminal(c.out.stderr), progressLineEvery
	if terminal {
		interval = progressEvery
	}
	stop := repeat(interval, func() { fmt.Fprint(c.out.stderr, progressText(m.Progress(), terminal)) })
	return func() {
		stop()
		if terminal {
			fmt.Fprint(c.out.stderr, "\r\x1b[K")
		}
	}
}

// listedObjects is the maximum number of objects listed per difference in the text report. JSON output has no limit.
const listedObjects = 10

// migrationReport is the JSON output of migrate.
type migrationReport struct {
	Result     string          `json:"result"` // ok or incomplete
	DryRun     bool            `json:"dry_run"`
	Plan       *migrate.Plan   `json:"plan"`
	Comparison *migrate.Result `json:"comparison,omitempty"`
}

func planText(p *migrate.Plan) string {
	var b strings.Builder
	fmt.Fprintf(&b, "Source: %s\n", p.Source)
	var sections []string
	for _, name := range slices.Sorted(maps.Keys(p.Definitions)) {
		if n := p.Definitions[name]; n > 0 {
			sections = append(sections, fmt.Sprintf("%s %d", strings.ReplaceAll(name, "_", " "), n))
		}
	}
	if len(sections) > 0 {
		fmt.Fprintf(&b, "Definitions: %s\n", strings.Join(sections, ", "))
	}
	if p.Resumed {
		b.WriteString("Continuing an earlier migration. Definitions that Warren already has are left unchanged.\n")
	}
	if p.SourceAMQP != "" {
		fmt.Fprintf(&b, "Messages: about %d in %d queues, from %s to %s\n", p.Messages, p.Queues, p.SourceAMQP, p.TargetAMQP)
	}
	if p.Uncounted > 0 {
		fmt.Fprintf(&b, "The source does not report the length of %d of these queues.\n", p.Uncounted)
	}
	for _, section := range []struct {
		kind  migrate.Kind
		title string
	}{
		{migrate.NotImported, "Definitions that cannot be imported"}, {migrate.NotMoved, "Messages that cannot be moved"}, {migrate.Differs, "Differences"},
	} {
		title := "\n" + section.title + ":\n"
		for _, f := range p.Findings {
			if f.Kind != section.kind {
				continue
			}
			objects := f.Objects
			if more := len(objects) - listedObjects; more > 0 && f.Kind == migrate.Differs {
				objects = append(objects[:listedObjects:listedObjects], fmt.Sprintf("and %d more (see --formatter json)", more))
			}
			fmt.Fprintf(&b, "%s * %s:\n     %s\n", title, strings.Join(objects, ",\n   "), f.Text)
			title = ""
		}
	}
	return b.String() + "\n"
}

func progressText(p migrate.Progress, terminal bool) string {
	text := "importing definitions and counting messages"
	switch {
	case p.Total > 0 && terminal:
		text = bar("moving", int(p.Moved), int(p.Total))
	case p.Total > 0:
		text = fmt.Sprintf("moved %d of %d messages", p.Moved, p.Total)
	}
	if p.Blocked {
		text += " (blocked by Warren: " + printable(cmp.Or(p.BlockedReason, "a resource alarm or a full quota")) + ")"
	}
	if terminal {
		return "\r" + text + "\x1b[K"
	}
	return text + "\n"
}

// comparisonText formats the queue comparison and its totals. It omits queues with neither messages nor a note.
func comparisonText(r *migrate.Result, definitionsOnly bool) string {
	var rows []row
	var notes strings.Builder
	uncounted := false
	for _, note := range r.NotImported {
		fmt.Fprintf(&notes, " * not imported: %s\n", note)
	}
	for _, q := range r.Queues {
		if q.Moved == 0 && q.Status == migrate.Complete && q.Note == "" {
			continue
		}
		number := func(n int64) string { return strconv.FormatInt(n, 10) }
		rows = append(rows, row{
			"vhost": q.VHost, "queue": q.Name, "moved": number(q.Moved), "duplicates": number(q.Duplicates),
			"at source": number(q.Remaining), "in Warren": number(q.InWarren), "status": string(q.Status),
		})
		if q.Uncounted {
			rows[len(rows)-1]["at source"], uncounted = "unknown", true
		}
		if q.Note != "" {
			fmt.Fprintf(&notes, " * queue %q in vhost %q: %s\n", q.Name, q.VHost, q.Note)
		}
	}
	for _, d := range r.Delayed {
		if d.Messages > 0 {
			fmt.Fprintf(&notes, " * exchange %q in vhost %q: %d delayed messages are not due yet\n", d.Exchange, d.VHost, d.Messages)
		}
		if d.Note != "" {
			uncounted = true
			fmt.Fprintf(&notes, " * exchange %q in vhost %q: %s\n", d.Exchange, d.VHost, d.Note)
		}
	}
	text := notes.String()
	if definitionsOnly {
		return text + "Imported the definitions. No messages were moved."
	}
	if len(rows) > 0 {
		text = prettyRows([]string{"vhost", "queue", "moved", "duplicates", "at source", "in Warren", "status"}, rows) + text
	}
	left := strconv.FormatInt(r.Remaining, 10)
	if uncounted {
		left = "unknown (" + left + " counted)"
	}
	return text + fmt.Sprintf("Queues compared: %d. Messages moved: %d. Duplicates: %d. Left at the source: %s.", len(r.Queues), r.Moved, r.Duplicates, left)
}
