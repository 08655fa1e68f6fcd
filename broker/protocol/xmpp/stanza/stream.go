package stanza

import (
	"crypto/sha1"
	"encoding/hex"
	"fmt"
)

// Footer closes a stream.
const Footer = "</stream:stream>"

// AppendHeader appends the tag that opens a component's stream.
func AppendHeader(dst []byte, domain string) []byte {
	dst = append(dst, "<stream:stream"...)
	dst = appendAttr(appendAttr(dst, "xmlns", NSComponent), "xmlns:stream", NSStream)
	return append(appendAttr(dst, "to", domain), '>')
}

// Handshake returns the element that proves knowledge of the secret. XEP-0114 prescribes SHA-1.
func Handshake(streamID, secret string) *Element {
	sum := sha1.Sum([]byte(streamID + secret))
	return NewText("", "handshake", hex.EncodeToString(sum[:]))
}

// StreamError ends a stream (RFC 6120, section 4.9).
type StreamError struct {
	Condition string // such as "conflict"
	Text      string
	Remote    bool // true if sent by the server, false if detected by the Reader
}

func (e *StreamError) Error() string {
	if e.Remote {
		return fmt.Sprintf("the XMPP server closed the stream with %.64s: %.256q", e.Condition, e.Text)
	}
	return fmt.Sprintf("invalid input from the XMPP server (%s): %s", e.Condition, e.Text)
}

// Element returns the XML element that reports this stream error to the peer.
func (e *StreamError) Element() *Element {
	return New("", "stream:error").Add(New(NSStreamErrors, e.Condition), NewText(NSStreamErrors, "text", e.Text))
}

func parseStreamError(e *Element) *StreamError {
	err := &StreamError{Condition: "undefined-condition", Text: e.ChildText(NSStreamErrors, "text"), Remote: true}
	for _, c := range e.Children {
		if c.Space == NSStreamErrors && c.Name != "text" {
			err.Condition = c.Name
		}
	}
	return err
}

// Error is a stanza error (RFC 6120, section 8.3).
type Error struct {
	Type      string // "auth", "cancel", "modify" or "wait"
	Condition string // such as "forbidden"
	Text      string
}

func (e *Error) Error() string { return e.Condition + ": " + e.Text }

// Element returns the <error> element to include in an error response.
func (e *Error) Element() *Element {
	return New("", "error", "type", e.Type).Add(New(NSStanzaErrors, e.Condition), NewText(NSStanzaErrors, "text", e.Text))
}
