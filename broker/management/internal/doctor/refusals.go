package doctor

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/warrenmq/warren/broker/internal/refusal"
)

const (
	// A refused request is a finding when it repeats. Requests that name different objects or users must repeat more often.
	repeats, variedRepeats = 3, 10
	// retriedFor is how long a refusal that clients recover from by trying again stays a finding.
	retriedFor = 10 * time.Second
)

// Refusal is an entry of one node's record of refusals.
type Refusal struct {
	refusal.Entry
	Node string
}

// refusals sums the entries that make one finding.
type refusals struct {
	refusal.Key
	count      uint64
	began, age time.Duration
	detail     string
	users      []string
	clients    []Client
}

func (g *refusals) add(r *Refusal) {
	if g.count == 0 || r.Age < g.age {
		g.age, g.detail = r.Age, cmp.Or(r.Detail, g.detail)
	}
	g.count, g.began = g.count+r.Count, max(g.began, r.Began)
	if user := fmt.Sprintf("%q", r.User); r.User != "" && !slices.Contains(g.users, user) {
		g.users = append(g.users, user)
	}
	for _, c := range r.Clients {
		g.clients = append(g.clients, Client{Connection: c.Connection, Name: c.Name, User: r.User, Node: r.Node})
	}
}

// groupRefusals sums the entries by the key that keyOf returns, and sorts the sums by count.
func groupRefusals(all []Refusal, keyOf func(refusal.Key) refusal.Key) []*refusals {
	groups := make(map[refusal.Key]*refusals)
	for i := range all {
		k := keyOf(all[i].Key)
		if groups[k] == nil {
			groups[k] = &refusals{Key: k}
		}
		groups[k].add(&all[i])
	}
	return slices.SortedFunc(maps.Values(groups), func(a, b *refusals) int {
		return cmp.Or(cmp.Compare(b.count, a.count), slices.Compare(a.names(), b.names()))
	})
}

func (g *refusals) names() []string {
	return []string{string(g.Kind), string(g.Reason), g.VHost, g.Queue, g.Exchange, g.Name, g.User}
}

// sameProblem leaves out the user, except for a login, which has no other subject.
func sameProblem(k refusal.Key) refusal.Key {
	if k.Reason != refusal.LoginFailed {
		k.User = ""
	}
	return k
}

// refusalFindings reports every refused or skipped message, and the requests that are refused repeatedly.
func refusalFindings(all []Refusal, queues queueIndex) (found []Finding) {
	all = slices.DeleteFunc(slices.Clone(all), func(r Refusal) bool {
		return r.Age >= refusal.Window || ((r.Reason == refusal.Unavailable || r.Reason == refusal.PublisherReplaced) && r.Age >= retriedFor)
	})
	repeated := make(map[refusal.Key]bool)
	var unroutable []Unroutable
	for _, g := range groupRefusals(all, sameProblem) {
		switch {
		case g.Reason == refusal.Unroutable, g.Reason == refusal.Returned:
			unroutable = addUnroutable(unroutable, g)
		case g.Kind == refusal.Publish:
			found = append(found, g.publishFinding(queues.get(g.VHost, g.Queue)))
		case g.Kind == refusal.Delivery:
			found = append(found, g.deliveryFinding())
		case g.Kind == refusal.Retry:
			found = append(found, g.loopFinding(queues.get(g.VHost, g.Queue)))
		case g.Reason == refusal.ClientIDInUse && g.Name == "": // many different devices have reconnected
		case g.count >= repeats, g.Reason == refusal.AckTimeout:
			repeated[g.Key] = true
			found = append(found, g.requestFinding())
		}
	}
	varied := slices.DeleteFunc(all, func(r Refusal) bool {
		return r.Kind != refusal.Request || r.Reason == refusal.ClientIDInUse || repeated[sameProblem(r.Key)]
	})
	for _, g := range groupRefusals(varied, func(k refusal.Key) refusal.Key { return refusal.Key{Kind: k.Kind, Reason: k.Reason, VHost: k.VHost} }) {
		if g.count >= variedRepeats {
			found = append(found, g.requestFinding())
		}
	}
	for i := range unroutable {
		found = append(found, unroutable[i].finding())
	}
	return found
}

func addUnroutable(list []Unroutable, g *refusals) []Unroutable {
	i := slices.IndexFunc(list, func(u Unroutable) bool { return u.VHost == g.VHost && u.Exchange == g.Exchange })
	if i < 0 {
		i, list = len(list), append(list, Unroutable{VHost: g.VHost, Exchange: g.Exchange, RoutingKey: g.detail})
	}
	u := &list[i]
	u.Period, u.Publishers = max(u.Period, g.began), append(u.Publishers, g.clients...)
	if g.Reason == refusal.Returned {
		u.Returned += g.count
	} else {
		u.Dropped += g.count
	}
	return list
}

// place describes the object and the virtual host, with a leading space. It is empty if there is neither.
func (g *refusals) place() (text string) {
	switch {
	case g.Queue != "":
		text = fmt.Sprintf(" for queue %q", g.Queue)
	case g.Exchange != "":
		text = fmt.Sprintf(" for exchange %q", g.Exchange)
	}
	if g.VHost != "" {
		text += fmt.Sprintf(" in virtual host %q", g.VHost)
	}
	return text
}

// finding fills in what all findings about refusals share. event completes the sentence "In the last N s, ...".
func (g *refusals) finding(kind, summary, event, remedy string) Finding {
	f := Finding{
		Kind: kind, Severity: Warning, Summary: summary, VHost: g.VHost, Queue: g.Queue, Exchange: g.Exchange, Cause: string(g.Reason), Remedy: remedy,
		Evidence: []string{fmt.Sprintf("In the last %d s, %s, most recently %d s ago.", seconds(g.began)+1, event, seconds(g.age))},
	}
	if g.detail != "" && g.Kind != refusal.Retry {
		f.Evidence = append(f.Evidence, fmt.Sprintf("The latest error was %q.", g.detail))
	}
	if len(g.users) > 0 {
		f.Evidence = append(f.Evidence, "Users: "+list(slices.Sorted(slices.Values(g.users)))+".")
	}
	return f
}

func seconds(d time.Duration) int { return int(d / time.Second) }

const timeoutRemedy = "The consumer timeout requeues a consumer's messages and cancels it or closes its channel, so the application must subscribe again. " +
	"Check whether the consumer hangs. For long jobs, raise the queue's consumer-timeout."

// explainByTimeouts adds the consumer timeout to the findings about queues that have lost a consumer to it.
func explainByTimeouts(found []Finding, all []Refusal) {
	latest := make(map[queueName]time.Duration)
	for _, r := range all {
		name := queueName{r.VHost, r.Queue}
		if age, seen := latest[name]; r.Reason == refusal.AckTimeout && (!seen || r.Age < age) {
			latest[name] = r.Age
		}
	}
	for i := range found {
		f := &found[i]
		if age, ok := latest[queueName{f.VHost, f.Queue}]; ok && f.Kind == "no_consumers" {
			f.Evidence = slices.Insert(f.Evidence, 0, fmt.Sprintf("A consumer exceeded the consumer timeout %d s ago.", seconds(age)))
			f.Remedy = timeoutRemedy
		}
	}
}

const unfinishedRestore = "A stream also refuses messages until its restore is complete. If that was interrupted, run warrenctl restore again with the same backup."

var refusalRemedies = map[refusal.Reason]string{
	refusal.AccessRefused:      "Grant the permission with warrenctl set_permissions or set_topic_permissions, or correct the application.",
	refusal.NotFound:           "Declare the queue or exchange, or correct its name in the application.",
	refusal.Locked:             "Another connection has exclusive use of the queue. Close that connection, or use single active consumer for a standby.",
	refusal.PreconditionFailed: "Correct the application's request. To change an existing queue's settings, use a policy.",
	refusal.Quota:              "Raise the limit that the error names, or reduce the load.",
	refusal.Unavailable:        "Check the nodes and the queues' leaders. Clients must try again.",
	refusal.NotStored:          "Check the nodes and the queues' leaders. Use publisher confirms, so that publishers can resend such messages.",
	refusal.QueueFull: "Consume faster, or raise the length limit. A publisher without confirms does not notice the refusal, and its messages are lost. " +
		"A transient queue also refuses messages when its node is full.",
	refusal.TooLarge:           "Send smaller messages, or raise the size limit that applies, such as max_message_size.",
	refusal.TransactionAborted: "Remove the cause that the error names, and let the application repeat the transaction.",
	refusal.PublisherReplaced:  "Give each running producer its own publisher reference. " + unfinishedRestore,
	refusal.LoginFailed:        "Correct the client's user name, password or token. The node's log has the reason.",
	refusal.TLSFailed:          "Check the certificates and TLS versions of both sides, and that the client uses TLS on this port.",
	refusal.VHostNotFound:      "Create the virtual host, or correct its name in the application.",
	refusal.ConnectionLimit:    "Find the application that leaks connections with warrenctl list_connections, or raise the limit.",
	refusal.ChannelLimit:       "Find the application that leaks channels with warrenctl list_channels, or raise the limit.",
	refusal.QueueLimit:         "Delete unused queues, or raise the limit.",
	refusal.ClientIDInUse:      "Give each MQTT client its own client ID.",
	refusal.AckTimeout:         timeoutRemedy,
	refusal.Retention:          "Consume faster, or raise the stream's max-age or max-length-bytes.",
	refusal.SlowClient:         "Let the subscriber read faster, or subscribe with QoS 1, so that a queue holds its messages.",
	refusal.NoCredit:           "Let the requester grant credit on its reply link before it sends a request.",
}

func (g *refusals) remedy() string {
	return cmp.Or(refusalRemedies[g.Reason], "Correct the application. The node's log has the details.")
}

func (g *refusals) publishFinding(q *Queue) Finding {
	f := g.finding("publishes_refused", fmt.Sprintf("Messages%s are refused (%s)", g.place(), g.Reason), "the broker refused "+count(g.count, "message"), g.remedy())
	f.Publishers = busiest(g.clients)
	if len(g.clients) == 0 { // a queue's leader does not know the publishers
		f.Publishers, f.Consumers = busiest(q.PublishedBy), busiest(q.ConsumedBy)
	}
	return f
}

func (g *refusals) requestFinding() Finding {
	subject := "Requests" + g.place()
	switch {
	case g.User != "":
		subject = fmt.Sprintf("Logins of user %q", g.User)
	case g.Name != "":
		subject = fmt.Sprintf("Connections with client ID %q%s", g.Name, g.place())
	}
	summary, event := fmt.Sprintf("%s keep failing (%s)", subject, g.Reason), "failure"
	if g.Reason == refusal.AckTimeout {
		summary, event = fmt.Sprintf("Consumers%s exceed the consumer timeout (%s)", g.place(), g.Reason), "timeout"
	}
	f := g.finding("clients_refused", summary, "there "+were(g.count, event), g.remedy())
	f.Clients, f.user = busiest(g.clients), g.User
	return f
}

func were(n uint64, noun string) string {
	if n == 1 {
		return "was 1 " + noun
	}
	return "were " + count(n, noun)
}

func (g *refusals) deliveryFinding() Finding {
	summary := fmt.Sprintf("Subscribers%s miss messages (%s)", g.place(), g.Reason)
	switch {
	case g.Reason != refusal.Retention || g.Queue == "":
	case g.Name != "":
		summary = overtakenSummary(g.VHost, g.Queue, g.Name)
	default:
		summary = fmt.Sprintf("Retention has overtaken a consumer of stream %q in virtual host %q", g.Queue, g.VHost)
	}
	f := g.finding("messages_skipped", summary, "the broker skipped "+count(g.count, "message"), g.remedy())
	f.Consumers = busiest(g.clients)
	return f
}

func (g *refusals) loopFinding(q *Queue) Finding {
	f := g.finding("dead_letter_loop", fmt.Sprintf("Messages%s are rejected and come back again and again", g.place()),
		fmt.Sprintf("a message that had failed more than %d times was dead-lettered %s", refusal.MaxRetries, count(g.count, "time")),
		"Fix the consumer, or let it give up after some attempts, which the x-death header counts. A delivery limit does not end this loop.")
	f.Cause, f.Consumers = "", busiest(q.ConsumedBy)
	if g.detail != "" {
		f.Evidence = append(f.Evidence, "The latest message has failed "+g.detail+" times.")
	}
	return f
}
