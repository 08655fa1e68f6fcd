package migrate

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/level"
	"github.com/warrenmq/warren/broker/management/definitions"
	"github.com/warrenmq/warren/broker/pattern"
	"github.com/warrenmq/warren/broker/topology"
	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/cluster/alarm"
	"github.com/warrenmq/warren/cmd/control"
)

// Plan says what a migration will do. It contains no secrets.
type Plan struct {
	Source      string         `json:"source"` // product and version
	SourceAMQP  string         `json:"source_amqp,omitempty"`
	TargetAMQP  string         `json:"target_amqp,omitempty"`
	Resumed     bool           `json:"resumed"`     // whether an earlier run has imported the definitions
	Definitions map[string]int `json:"definitions"` // number of entries to import, by section
	Queues      int            `json:"queues"`
	Messages    int64          `json:"messages"`            // number of messages, according to the source's statistics
	Uncounted   int            `json:"uncounted,omitempty"` // number of queues with no reported length
	Findings    []Finding      `json:"findings"`

	findingAt map[[2]string]int
}

// Kind classifies a Finding.
type Kind string

// The kinds of findings.
const (
	NotImported Kind = "not_imported" // a definition that Warren refuses
	NotMoved    Kind = "not_moved"    // messages that stay at the source
	Differs     Kind = "differs"      // something that will behave differently
)

// Finding describes one problem or behavior difference and lists the affected objects.
type Finding struct {
	Kind    Kind     `json:"kind"`
	Text    string   `json:"text"`
	Objects []string `json:"objects"`
}

func (p *Plan) add(kind Kind, object, text string) {
	key := [2]string{string(kind), text}
	at, known := p.findingAt[key]
	if !known {
		at, p.findingAt[key] = len(p.Findings), len(p.Findings)
		p.Findings = append(p.Findings, Finding{Kind: kind, Text: text})
	}
	p.Findings[at].Objects = append(p.Findings[at].Objects, object)
}

func (p *Plan) addNotes(kind Kind, prefix string, notes []definitions.ImportNote, count int) {
	for _, note := range notes {
		p.add(kind, note.Object, prefix+note.Reason)
	}
	if count > len(notes) {
		p.add(kind, fmt.Sprintf("%d more definitions", count-len(notes)), prefix+"too many to list")
	}
}

func (m *Migration) plan(ctx context.Context) (err error) {
	m.Plan = Plan{
		Source: cmp.Or(m.source.overview.Product, "RabbitMQ"), Resumed: m.header.Imported,
		Definitions: map[string]int{}, Findings: []Finding{}, findingAt: map[[2]string]int{},
	}
	if !m.source.isWarren() {
		m.Plan.Source += " " + m.source.overview.Version
	}
	if !m.cfg.SkipMessages {
		if err := errors.Join(m.source.findAMQP(m.cfg.VHost), m.target.findAMQP(m.cfg.VHost)); err != nil {
			return err
		}
		m.Plan.SourceAMQP, m.Plan.TargetAMQP = m.source.uri.String(), m.target.uri.String()
		for _, b := range []*broker{m.source, m.target} {
			for _, warning := range b.uri.Warnings() {
				m.Plan.add(Differs, b.flag, warning)
			}
		}
	}
	selected, imported := m.selectDefinitions(), file{}
	pluginQueues, err := m.pluginQueues(ctx, selected)
	if err != nil {
		return err
	}
	if !m.cfg.SkipDefinitions {
		m.addQueuedScope(pluginQueues)
		if err := m.recoverTypes(ctx, selected); err != nil {
			return err
		}
		imported = m.protectTarget(selected)
	}
	if m.file, err = json.Marshal(imported); err != nil {
		return err
	}
	after, report, err := simulate(ctx, m.target.level, m.target.definitions, imported)
	if err != nil {
		return fmt.Errorf("cannot check the definitions: %w", err)
	}
	m.Plan.Definitions = report.Entries
	m.Plan.addNotes(NotImported, "", report.Failed, report.FailedCount)
	m.Plan.addNotes(Differs, "skipped: ", report.Skipped, report.SkippedCount)
	m.Plan.addNotes(Differs, "", report.Warnings, report.WarningCount)
	m.describeDefinitions(imported, after)
	m.describePluginQueues(pluginQueues, after)
	m.describeRouting(selected)
	if err := m.describeClients(ctx); err != nil || m.cfg.SkipMessages {
		return err
	}
	before, _, err := simulate(ctx, level.Known, selected)
	if err != nil {
		return fmt.Errorf("cannot check the definitions: %w", err)
	}
	if err := m.planQueues(ctx, before, after); err != nil {
		return err
	}
	return m.planDelayedMessages(ctx)
}

// planQueues creates a job for each selected queue. It takes the source's topology and Warren's expected topology after the import.
func (m *Migration) planQueues(ctx context.Context, before, after *topology.Topology) error {
	queues, err := m.sourceQueues(ctx)
	if err != nil {
		return err
	}
	existing, err := m.target.queues(ctx)
	if err != nil {
		return err
	}
	inTarget := make(map[queueName]listedQueue, len(existing))
	for _, q := range existing {
		inTarget[queueName{q.VHost, q.Name}] = q
	}
	if m.maxMessageSize, err = m.readMaxMessageSize(ctx); err != nil {
		return err
	}
	slices.SortFunc(queues, func(a, b listedQueue) int { return cmp.Or(cmp.Compare(a.VHost, b.VHost), cmp.Compare(a.Name, b.Name)) })
	raises, err := m.planLimits(ctx)
	if err != nil {
		return err
	}
	accessTo := make(map[string]func(queue string) string)
	for _, q := range queues {
		if accessTo[q.VHost] == nil {
			if accessTo[q.VHost], err = m.checkAccess(ctx, q.VHost); err != nil {
				return err
			}
		}
		j := &job{queueName: queueName{q.VHost, q.Name}, listed: q, acceptMissing: m.cfg.AcceptMissing}
		if q.Type == "quorum" {
			j.raise = raises[j.queueName]
		}
		if declared := before.Queue(q.VHost, q.Name); declared != nil {
			j.atSource = before.Settings(declared)
		}
		switch target := after.Queue(q.VHost, q.Name); {
		case q.Exclusive:
			j.problem = "it is exclusive, so only its own connection can read it; its client declares a new one in Warren"
		case target == nil && j.isServerNamed():
			j.problem = "it is server-named and cannot be imported; its client declares a new one in Warren"
		case target == nil:
			j.problem = "it does not exist in Warren and is not imported"
		default:
			j.atTarget, j.problem = after.Settings(target), accessTo[q.VHost](q.Name)
		}
		if j.isStream() && j.problem == "" {
			if err := m.chooseStreamProtocol(ctx, j); err != nil {
				return err
			}
		}
		m.jobs = append(m.jobs, j)
		if j.problem != "" {
			m.Plan.add(NotMoved, j.String(), j.problem)
			continue
		}
		m.Plan.Queues++
		m.Plan.Messages += q.Messages
		if !q.totals.known() && (!j.isStream() || m.source.overview.NoStatistics) {
			m.Plan.Uncounted++
		}
		if q.totals.withheld() > 0 {
			m.Plan.add(NotMoved, j.String(), withheldProblem)
		}
		if q.totals.Unacked.n > 0 {
			m.Plan.add(NotMoved, j.String(), unackedProblem)
		}
		m.describeQueue(j, inTarget[j.queueName])
	}
	if m.cfg.Queues != nil && len(m.jobs) == 0 {
		return fmt.Errorf("no queue at the source matches --queues %q", m.cfg.Queues)
	}
	return m.planQuotas(ctx, after, existing)
}

// selects reports whether the migration covers a queue's messages.
func (m *Migration) selects(q listedQueue) bool {
	return (m.cfg.VHost == "" || q.VHost == m.cfg.VHost) && (m.cfg.Queues == nil || m.cfg.Queues.MatchString(q.Name))
}

// checkAccess logs in to a virtual host at the source. The returned function explains why a queue is unreadable, or returns "" if it is
// readable.
func (m *Migration) checkAccess(ctx context.Context, vhost string) (func(queue string) string, error) {
	user := m.source.uri.User()
	granted := m.source.definitions.find("permissions", vhost, user)
	remedy := fmt.Sprintf("rabbitmqctl set_permissions -p %s %s %s %s '.*'",
		shellQuote(vhost), shellQuote(user), shellQuote(granted.String("configure")), shellQuote(granted.String("write")))
	conn, err := m.source.dial(ctx, vhost)
	switch _, isFatal := errors.AsType[fatal](err); {
	case isFatal:
		return nil, err
	case err != nil && granted == nil && m.source.definitions.find("users", "", user) != nil:
		return func(string) string {
			return fmt.Sprintf("user %q has no permissions in this virtual host; run this at the source: %s", user, remedy)
		}, nil
	case err != nil:
		return func(string) string { return err.Error() }, nil
	}
	defer conn.Close() // nothing was published, so the error can be ignored
	if name := conn.ClusterName(); name != m.source.overview.ClusterName {
		return nil, fmt.Errorf("%s belongs to cluster %q, but the source is cluster %q; set the source's AMQP address with --from-amqp",
			m.source.uri, name, m.source.overview.ClusterName)
	}
	readable, err := pattern.Compile(cmp.Or(granted.String("read"), "^$"))
	return func(queue string) string {
		if granted == nil || err != nil || readable.Match(queue) { // if in doubt, assume read permission; the source enforces permissions anyway
			return ""
		}
		return fmt.Sprintf("user %q may not read it; run this at the source: %s", user, remedy)
	}, nil
}

func shellQuote(s string) string { return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'" }

var maxMessageSizeSetting = regexp.MustCompile(`\{max_message_size,<<"([^"]+)">>\}`)

// readMaxMessageSize returns Warren's max_message_size, or wire.BodySizeMax if the node does not report the setting. The node still rejects
// oversized messages in that case.
func (m *Migration) readMaxMessageSize(ctx context.Context) (uint64, error) {
	text, err := m.target.API.Read(ctx, control.Path("config", "effective"))
	if err != nil {
		return 0, m.target.readError(err)
	}
	if found := maxMessageSizeSetting.FindSubmatch(text); found != nil {
		return alarm.ParseBytes(string(found[1]))
	}
	return wire.BodySizeMax, nil
}

// backlog is the size of the messages to move.
type backlog struct {
	bytes   int64
	partial bool // set if the source did not report the size of every queue
}

func (b backlog) with(j *job) backlog {
	q := j.listed
	return backlog{b.bytes + q.ReadyBytes, b.partial || j.isStream() || (q.Messages > 0 && q.ReadyBytes == 0)}
}

// planQuotas reports the storage quotas that could block the migration. It takes the queues already in Warren into account.
func (m *Migration) planQuotas(ctx context.Context, after *topology.Topology, existing []listedQueue) error {
	var all backlog
	needed, used := make(map[string]backlog), make(map[string]int64)
	for _, j := range m.jobs {
		if j.problem == "" {
			needed[j.vhost], all = needed[j.vhost].with(j), all.with(j)
		}
	}
	for _, q := range existing {
		used[q.VHost] += q.Bytes
	}
	for _, vhost := range after.VHosts() {
		m.Plan.checkQuota(fmt.Sprintf("vhost %q", vhost), after.Limits(vhost), used[vhost], needed[vhost])
	}
	if !m.target.namedUser {
		return nil
	}
	var users []struct {
		User         string
		Value, Usage map[string]int64
	}
	err := m.target.get(ctx, control.Path("user-limits"), &users)
	for _, u := range users {
		if u.User == m.target.uri.User() {
			m.Plan.checkQuota(fmt.Sprintf("user %q", u.User), u.Value, u.Usage[topology.MaxStoredBytes], all)
		}
	}
	return err
}

func (p *Plan) checkQuota(object string, limits map[string]int64, used int64, needed backlog) {
	limit, set := limits[topology.MaxStoredBytes]
	free := max(limit-used, 0)
	const text = "its quota max-stored-bytes has %d bytes free in Warren, and %s; the migration waits while the quota is full, so raise it first"
	switch {
	case !set || limit < 0:
	case needed.bytes > free:
		p.add(NotMoved, object, fmt.Sprintf(text, free, fmt.Sprintf("the messages need %d", needed.bytes)))
	case needed.partial:
		p.add(Differs, object, fmt.Sprintf(text, free, "the source does not report the size of all messages"))
	}
}
