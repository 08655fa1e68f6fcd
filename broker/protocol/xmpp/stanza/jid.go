package stanza

import (
	"encoding/hex"
	"fmt"
	"strings"
	"unicode"
)

const (
	maxPartBytes = 1023 // per JID part (RFC 7622)
	// reserved lists the printable ASCII characters that are forbidden in a localpart.
	reserved = ` "&'/:<>@`
)

// JID is an XMPP address: local@domain/resource. Only the domain is required.
type JID struct{ Local, Domain, Resource string }

// ParseJID splits an address into its parts, and lowercases ASCII letters in the localpart and domain. No other normalization is needed,
// because the XMPP server normalizes every routed address.
func ParseJID(s string) (JID, error) {
	bare, resource, hasResource := strings.Cut(s, "/")
	local, domain, hasLocal := strings.Cut(bare, "@")
	if !hasLocal {
		local, domain = "", bare
	}
	switch {
	case domain == "", hasLocal && local == "", hasResource && resource == "":
		return JID{}, fmt.Errorf("address %.100q has an empty part; use user@domain", s)
	case max(len(local), len(domain), len(resource)) > maxPartBytes:
		return JID{}, fmt.Errorf("address %.100q has a part of more than %d bytes", s, maxPartBytes)
	case !IsText(s) || strings.ContainsFunc(s, unicode.IsControl) || strings.ContainsAny(local, reserved) || strings.ContainsAny(domain, ` "&'<>@`):
		return JID{}, fmt.Errorf("address %.100q contains a character that is not allowed", s)
	}
	return JID{strings.Map(lowerASCII, local), strings.Map(lowerASCII, domain), resource}, nil
}

func lowerASCII(r rune) rune {
	if 'A' <= r && r <= 'Z' {
		return r + 'a' - 'A'
	}
	return r
}

// Bare returns the address without its resource.
func (j JID) Bare() JID { return JID{Local: j.Local, Domain: j.Domain} }

func (j JID) String() string {
	s := j.Domain
	if j.Local != "" {
		s = j.Local + "@" + s
	}
	if j.Resource != "" {
		s += "/" + j.Resource
	}
	return s
}

// EscapeLocal turns any name into a localpart using XEP-0106 \hh escapes. It also escapes uppercase letters and bytes outside printable
// ASCII, because servers would case-fold or reject them.
func EscapeLocal(name string) string {
	return escape(name, reserved+"ABCDEFGHIJKLMNOPQRSTUVWXYZ")
}

// EscapeResource turns any name into a JID resource. Backslashes and bytes outside printable ASCII become \hh escapes.
func EscapeResource(name string) string { return escape(name, "") }

func escape(s, special string) string {
	out := make([]byte, 0, len(s))
	for _, b := range []byte(s) {
		if b < ' ' || b > '~' || b == '\\' || strings.IndexByte(special, b) >= 0 {
			out = fmt.Appendf(out, `\%02x`, b)
		} else {
			out = append(out, b)
		}
	}
	return string(out)
}

// Unescape reverses EscapeLocal and EscapeResource. It keeps a backslash that is not followed by two hex digits.
func Unescape(s string) string {
	out := make([]byte, 0, len(s))
	for i := 0; i < len(s); i++ {
		b := s[i]
		if b == '\\' && i+2 < len(s) {
			if decoded, err := hex.DecodeString(s[i+1 : i+3]); err == nil {
				b, i = decoded[0], i+2
			}
		}
		out = append(out, b)
	}
	return string(out)
}
