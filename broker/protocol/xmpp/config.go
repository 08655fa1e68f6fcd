package xmpp

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
)

// The range of Config.MaxStanzaSize.
const (
	MinStanzaSize     = 16 << 10
	LargestStanzaSize = 16 << 20
)

// Config holds the gateway's settings. All settings are required, but one of the allow-lists may be empty.
type Config struct {
	Server string // host:port of the XMPP server's component listener
	Domain string // the component's domain, in lowercase
	Secret string
	VHost  string
	User   string // the broker user whose permissions and limits apply to the gateway

	Senders    AllowList // may publish and subscribe
	Commanders AllowList // may send commands

	MaxStanzaSize int // limit in bytes for both sent and received stanzas
	MaxOnline     int // maximum number of subscribers that receive messages at the same time
}

// AllowList holds bare JIDs, "*@domain" for all users of a domain, or "*" for everyone.
type AllowList []string

// ParseAllowList reads a comma-separated list.
func ParseAllowList(text string) (list AllowList, err error) {
	for entry := range strings.FieldsFuncSeq(text, func(r rune) bool { return r == ',' || r == ' ' }) {
		j, err := stanza.ParseJID(entry)
		if err != nil {
			return nil, err
		}
		badWildcard := strings.Contains(j.Domain, "*") || (j.Local != "*" && strings.Contains(j.Local, "*"))
		if entry != "*" && (j.Local == "" || j.Resource != "" || badWildcard) {
			return nil, fmt.Errorf("invalid entry %q; use user@domain, *@domain or *", entry)
		}
		list = append(list, j.String())
	}
	return list, nil
}

func (l AllowList) allows(j stanza.JID) bool {
	return slices.Contains(l, "*") || (j.Local != "" && (slices.Contains(l, j.Bare().String()) || slices.Contains(l, "*@"+j.Domain)))
}

// ParseDomain checks and normalizes Config.Domain.
func ParseDomain(text string) (string, error) {
	j, err := stanza.ParseJID(text)
	if err == nil && (j.Local != "" || j.Resource != "") {
		err = fmt.Errorf("%q is not a domain; use a name such as amqp.example.org", text)
	}
	return j.Domain, err
}
