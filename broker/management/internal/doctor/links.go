package doctor

import (
	"fmt"
	"strconv"
)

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
