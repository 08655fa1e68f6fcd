package ctl

import (
	"fmt"
	"strings"
)

// routeReport is the response of the HTTP route behind explain_route.
type routeReport struct {
	explainedRoute
	DeadLetters []explainedRoute `json:"dead_letters"`
}

type explainedRoute struct {
	Queue            string // for the route of a dead letter, its source queue
	RoutingKey       string `json:"routing_key"`
	Outcome, Summary string
	QueueCount       int `json:"queue_count"`
	Queues           []struct {
		Name               string
		Candidate          bool
		DeadLetterExchange *string `json:"dead_letter_exchange"`
	}
	Steps []explainedStep
}

type explainedStep struct {
	Exchange, Type     string
	Missing            bool
	Notes              []string
	Matched, Unmatched []explainedBinding
	MatchedCount       int `json:"matched_count"`
	UnmatchedCount     int `json:"unmatched_count"`
	Alternate          *struct {
		Exchange, Source string
		Missing, Used    bool
	}
}

type explainedBinding struct {
	Destination, Reason string
	DestinationType     string `json:"destination_type"`
	RoutingKey          string `json:"routing_key"`
	Arguments           map[string]any
	Candidate           bool
	NearMiss            bool `json:"near_miss"`
}

// text formats the report for a terminal, with the verdict first. Names are quoted, so that spaces and line breaks in them are visible.
func (r *routeReport) text() string {
	lines := []string{r.Summary}
	for _, q := range r.Queues {
		line := fmt.Sprintf("  queue %q", q.Name)
		if q.Candidate {
			line += " (candidate)"
		}
		if q.DeadLetterExchange == nil {
			lines = append(lines, line+", no dead-letter exchange")
		} else {
			lines = append(lines, line+", dead letters go to "+exchangeLabel(*q.DeadLetterExchange))
		}
	}
	lines = appendOmitted(lines, r.QueueCount-len(r.Queues), "queues")
	for _, step := range r.Steps {
		lines = append(append(lines, ""), step.lines()...)
	}
	for _, dead := range r.DeadLetters {
		lines = append(lines, "", fmt.Sprintf("Dead letters of queue %q, with routing key %q:", dead.Queue, dead.RoutingKey), "  "+dead.Summary)
		for _, step := range dead.Steps {
			for _, line := range step.lines() {
				lines = append(lines, "  "+line)
			}
		}
	}
	return strings.Join(lines, "\n")
}

func exchangeLabel(name string) string {
	if name == "" {
		return "the default exchange"
	}
	return fmt.Sprintf("exchange %q", name)
}

func appendOmitted(lines []string, n int, what string) []string {
	if n <= 0 {
		return lines
	}
	return append(lines, fmt.Sprintf("  %s not shown: %d", what, n))
}

func (s *explainedStep) lines() []string {
	kind := s.Type
	if s.Missing {
		kind = "MISSING"
	}
	lines := []string{fmt.Sprintf("At %s (%s):", exchangeLabel(s.Exchange), kind)}
	if s.Missing {
		lines = append(lines, "  The exchange does not exist.")
	}
	for _, note := range s.Notes {
		lines = append(lines, "  "+note)
	}
	for _, b := range s.Matched {
		lines = append(lines, b.line())
	}
	lines = appendOmitted(lines, s.MatchedCount-len(s.Matched), "matching bindings")
	for _, b := range s.Unmatched {
		lines = append(lines, b.line())
	}
	lines = appendOmitted(lines, s.UnmatchedCount-len(s.Unmatched), "other bindings")
	if a := s.Alternate; a != nil {
		state := "not used"
		if a.Used {
			state = "used"
		}
		if a.Missing {
			state = "MISSING"
		}
		lines = append(lines, fmt.Sprintf("  alternate  exchange %q, set by %s: %s", a.Exchange, a.Source, state))
	}
	return lines
}

func (b *explainedBinding) line() string {
	state := "match"
	switch {
	case b.NearMiss:
		state = "near miss"
	case b.Reason != "":
		state = "no match"
	case b.Candidate:
		state = "candidate"
	}
	line := fmt.Sprintf("  %-10s key %q", state, b.RoutingKey)
	if arguments, err := encode(b.Arguments); err == nil && len(b.Arguments) > 0 { // decoded JSON can always be encoded
		line += " " + string(arguments)
	}
	line += fmt.Sprintf(" -> %s %q", b.DestinationType, b.Destination)
	if b.Reason != "" {
		line += ": " + b.Reason
	}
	return line
}
