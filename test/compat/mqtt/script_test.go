//go:build system

package mqtt

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/warrenmq/warren/test/compat/transcript"
)

// script is one run of a scenario with one MQTT version. In steps and transcripts, ~ stands for the run's unique prefix.
type script struct {
	*transcript.Script
	version  string
	secure   *secureListener
	peers    map[string]*peer
	sessions map[string]*packetIDs // by client ID
}

// play runs a script with one step per line. For steps that start with a connection name, see peer.step. The other steps use the HTTP API:
//
//	PUT PATH [JSON], DELETE PATH
//	user NAME CONFIGURE WRITE READ   creates a user with the password "secret"
//	queue NAME, bindings QUEUE       record the definitions
//	deleted QUEUE                    waits until the queue is gone
//	sleep DURATION                   lets a protocol timer run
func (s *script) play(steps string) {
	s.T.Helper()
	for line := range strings.Lines(steps) {
		words := strings.Fields(line)
		if len(words) == 0 {
			continue
		}
		switch words[0] {
		case "PUT", "DELETE":
			s.Notef("%s", strings.Join(words, " "))
			s.Change(words[0], words[1], cmp.Or(strings.Join(words[2:], " "), "{}"))
		case "user":
			s.User(words[1], words[2], words[3], words[4])
		case "queue":
			s.Queue(words[1])
		case "bindings":
			s.bindings(words[1])
		case "deleted":
			s.AwaitDeleted(words[1])
		case "sleep":
			d, err := time.ParseDuration(words[1])
			s.Check(err)
			s.Notef("after %v", d)
			time.Sleep(d)
		default:
			s.peerStep(words)
		}
	}
}

func (s *script) bindings(queue string) {
	status, body := s.API("GET", transcript.QueuePath(queue)+"/bindings", "")
	if status != http.StatusOK {
		s.Notef("bindings of %s: status %d", queue, status)
		return
	}
	var bindings []struct {
		Source     string
		RoutingKey string `json:"routing_key"`
		Arguments  map[string]any
	}
	s.Check(json.Unmarshal(body, &bindings))
	var lines []string
	for _, b := range bindings {
		if arguments, err := json.Marshal(b.Arguments); b.Source != "" {
			s.Check(err)
			lines = append(lines, fmt.Sprintf("binding %s %s %s", b.Source, b.RoutingKey, arguments))
		}
	}
	slices.Sort(lines)
	for _, line := range lines {
		s.Notef("%s", line)
	}
}

var (
	repetition = regexp.MustCompile(`\{\d+\}`)
	longRun    = regexp.MustCompile(`x{20,}`)
)

// decode expands the escapes in a word. "~" is the unique prefix, "%XX" is a hex byte, and "{N}" is N copies of "x". A lone "-" is the
// empty string.
func (s *script) decode(word string) string {
	if word == "-" {
		return ""
	}
	text, err := url.PathUnescape(repetition.ReplaceAllStringFunc(s.Expand(word), func(n string) string {
		return strings.Repeat("x", s.number(n[1:len(n)-1]))
	}))
	s.Check(err)
	return text
}

// abbreviate replaces each long sequence of "x" characters with "{N}". See decode.
func abbreviate(text string) string {
	return longRun.ReplaceAllStringFunc(text, func(run string) string { return fmt.Sprintf("{%d}", len(run)) })
}

func (s *script) number(text string) int {
	n, err := strconv.ParseInt(text, 0, 64)
	s.Check(err)
	return int(n)
}
