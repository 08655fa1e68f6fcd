package doctor

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
)

type queueName struct{ vhost, name string }

type queueIndex map[queueName]*Queue

// get returns an empty Queue if there are no facts about the queue.
func (x queueIndex) get(vhost, name string) *Queue {
	if q := x[queueName{vhost, name}]; q != nil {
		return q
	}
	return new(Queue)
}

// outcomeFindings applies the rules for messages, clients and links. It leaves out a finding that is only a symptom of another one.
// It returns separately the findings that need more history than their queue has.
func (f *Facts) outcomeFindings() (found, unproven []Finding) {
	queues, byQueue := make(queueIndex), make(map[queueName]consumers)
	var consumed []queueName
	for _, c := range f.Consumers {
		name := queueName{c.VHost, c.Queue}
		if byQueue[name] == nil {
			consumed = append(consumed, name)
		}
		byQueue[name] = append(byQueue[name], c)
	}
	var flows []Finding
	for i := range f.Queues {
		q := &f.Queues[i]
		name := queueName{q.VHost, q.Name}
		queues[name] = q
		for _, x := range q.flowFindings(byQueue[name]) {
			if q.knows(x.history) {
				flows = append(flows, x)
			} else {
				unproven = append(unproven, x)
			}
		}
		flows = append(flows, q.discards()...)
		if q.Copying {
			flows = append(flows, q.unfinishedCopy())
		}
		if q.WindowLimit > 0 {
			flows = append(flows, q.shortenedWindow())
		}
	}
	links, flows := linkFindings(f.Links, flows)
	explainByTimeouts(flows, f.Refusals)
	found = slices.Concat(links, refusalFindings(f.Refusals, queues), missingTargets(f.Targets, f.Queues), flows)
	for _, u := range f.Unroutable {
		found = append(found, u.finding())
	}
	for _, o := range f.Overtaken {
		x := o.finding()
		if !slices.ContainsFunc(found, func(other Finding) bool { return other.Summary == x.Summary }) { // its node may have reported it too
			found = append(found, x)
		}
	}

	type subject struct {
		queueName
		kind string
	}
	reported := make(map[subject]bool)
	for _, x := range found {
		reported[subject{queueName{x.VHost, x.Queue}, x.Kind}] = true
	}
	for _, name := range consumed {
		loops := reported[subject{name, "redelivery_loop"}] || reported[subject{name, "dead_letter_loop"}]
		for _, x := range byQueue[name].findings() {
			if !reported[subject{name, x.Kind}] && !(loops && x.Kind == "consumer_rejecting") {
				found, reported[subject{name, x.Kind}] = append(found, x), true
			}
		}
	}
	explainByUnackedLimits(found, queues)
	return slices.DeleteFunc(found, func(x Finding) bool {
		source := queueName{x.VHost, queues.get(x.VHost, x.Queue).DeadLettersOf}
		return x.Kind == "dead_letters_accumulating" && reported[subject{source, "consumer_rejecting"}]
	}), unproven
}

// linkFindings reports the links, and returns the findings about queues that remain. A shovel's finding replaces those about the backlog of
// its source queue.
func linkFindings(links []Link, flows []Finding) (found, rest []Finding) {
	for _, l := range links {
		var backlog []string
		flows = slices.DeleteFunc(flows, func(x Finding) bool {
			symptom := x.Kind == "no_consumers" || (l.Cause != LinkPaused && (x.Kind == "queue_growing" || x.Kind == "consumers_not_acknowledging"))
			if symptom = symptom && l.Shovel && x.VHost == l.VHost && x.Queue == l.Queue; symptom {
				backlog = x.Evidence
			}
			return symptom
		})
		if l.Cause != LinkPaused || backlog != nil {
			found = append(found, l.finding(backlog))
		}
	}
	return found, flows
}

// noTarget is the ledger's outcome for a dead letter that reached no queue.
const noTarget = "no_target"

// MissingTarget is a queue whose dead-letter settings name something that does not exist.
type MissingTarget struct {
	VHost, Queue string
	Target       string // such as `exchange "dlx"`; for the default exchange, such as `queue "failed"`
}

func (t *MissingTarget) remedy() string {
	if strings.HasPrefix(t.Target, "queue ") {
		return "Declare " + t.Target + ", or correct the dead-letter routing key."
	}
	return "Declare the dead-letter exchange and bind a queue to it, or correct the queue's policy."
}

// unroutedRemedy is for dead letters that were dropped although no missing target is known.
const unroutedRemedy = "Bind a queue to the dead-letter exchange, or correct the queue's policy. " +
	"The default exchange takes no bindings, and needs a dead-letter routing key that names a queue."

// missingTargets reports the queues whose dead letters would be lost, or were lost, for lack of a target.
func missingTargets(targets []MissingTarget, queues []Queue) (found []Finding) {
	listed := make(map[[2]string]int)
	add := func(q *Queue, remedy, evidence string) {
		key := [2]string{q.VHost, q.Name}
		if i, ok := listed[key]; ok {
			found[i].Evidence = append(found[i].Evidence, evidence)
			return
		}
		listed[key] = len(found)
		found = append(found, q.finding("dead_letter_target_missing", "has no target for its dead letters",
			remedy+" warrenctl explain_route tests the route.", evidence))
	}
	for _, t := range targets {
		add(&Queue{VHost: t.VHost, Name: t.Queue}, t.remedy(), "Its dead-letter "+t.Target+" does not exist.")
	}
	for _, q := range queues {
		if n := q.LostLetters[noTarget]; n > 0 {
			add(&Queue{VHost: q.VHost, Name: q.Name}, unroutedRemedy,
				fmt.Sprintf("In the last %d s, it dropped %s that reached no queue.", Window, count(n, "dead letter")))
		}
	}
	return found
}

var discardRemedies = map[string]string{
	"expired":        "Consume faster, raise the message TTL, or set a dead-letter exchange.",
	"maxlen":         "Consume faster, raise the length limit, or set a dead-letter exchange. Publishers that use confirms can also handle overflow reject-publish.",
	"rejected":       "Find out why the consumers reject messages, and set a dead-letter exchange to keep them.",
	"delivery_limit": "Fix the consumer that fails on these messages, and set a dead-letter exchange to keep them.",
	"cycle":          "Change the dead-letter routes, so that they do not lead back to this queue.",
}

// discards returns one finding for each reason for which the queue has recently lost messages.
func (q *Queue) discards() (found []Finding) {
	all := make(map[string]uint64)
	maps.Copy(all, q.Discarded)
	for outcome, n := range q.LostLetters {
		all[outcome] += n
	}
	delete(all, noTarget) // see missingTargets
	for _, reason := range slices.Sorted(maps.Keys(all)) {
		remedy, known := discardRemedies[reason]
		if !known {
			remedy = "Check the nodes' logs and disks."
		}
		f := q.finding("messages_discarded", "discards messages ("+reason+")", remedy+" To trace one message, use warrenctl find_message.",
			fmt.Sprintf("In the last %d s, it discarded %s for the reason %q.", Window, count(all[reason], "message"), reason))
		f.Cause = reason
		found = append(found, f)
	}
	return found
}

// The causes of a Link's finding.
const (
	LinkFailed  = "failed"
	LinkBlocked = "blocked"
	LinkStuck   = "not_started"
	LinkPaused  = "paused" // a finding only if messages wait for the link
)

// Link is a shovel or a federation link that moves no messages.
type Link struct {
	VHost, Name, Node string // Name, Node and Reason are empty if the caller may not see links
	Shovel            bool
	Queue, Exchange   string // the local object that the link serves, if any
	Cause, Reason     string
}

var linkTexts = map[string]struct{ predicate, remedy string }{
	LinkFailed:  {"is failing", "Correct its URI, credentials or names, or repair the other broker. warrenctl %s shows its state."},
	LinkBlocked: {"is blocked by its destination", "Clear the alarm or the quota at the destination. warrenctl %s shows the link's state."},
	LinkStuck:   {"does not start", "Check that a node is running and can reach the other broker. warrenctl %s shows the link's state."},
	LinkPaused:  {"is paused while messages wait for it", "Resume it when its destination is ready. warrenctl %s shows its state."},
}

// finding describes the link. backlog is the evidence about its source queue, if that has a finding too.
func (l *Link) finding(backlog []string) Finding {
	noun, command, texts := "Federation link", "federation_status", linkTexts[l.Cause]
	name := "for " + l.Name // such as `queue "q" from "upstream"`
	if l.Shovel {
		noun, command, name = "Shovel", "shovel_status", strconv.Quote(l.Name)
	}
	f := Finding{
		Kind: "link_failing", Severity: Warning, VHost: l.VHost, Queue: l.Queue, Exchange: l.Exchange, Link: l.Name, Node: l.Node, Cause: l.Cause,
		Summary:  fmt.Sprintf("%s %s in virtual host %q %s", noun, name, l.VHost, texts.predicate),
		Evidence: []string{fmt.Sprintf("The reason is %q.", l.Reason)}, Remedy: fmt.Sprintf(texts.remedy, command),
	}
	if l.Name == "" {
		f.Summary = fmt.Sprintf("%s in virtual host %q %s", noun, l.VHost, texts.predicate)
		f.Evidence = []string{"A user with the monitoring tag can see its name and the reason."}
	}
	for _, line := range backlog {
		f.Evidence = append(f.Evidence, fmt.Sprintf("Source queue %q: %s", l.Queue, line))
	}
	return f
}
