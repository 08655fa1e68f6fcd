package wire

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"unicode/utf8"
)

// replyTextMax is the maximum length of a reply text, which is a short string.
const replyTextMax = 255

// Name returns a reply code's name as RabbitMQ spells it in reply texts.
func Name(code uint16) string { return cmp.Or(codeNames[code], "UNKNOWN") }

// Error is a protocol violation or a rejected operation, as reported to the client.
type Error struct {
	Code     uint16
	Text     string // the explanation, without the code's name
	ClassID  uint16 // with MethodID, identifies the offending method; both are 0 if no method is at fault
	MethodID uint16
	Cause    error // underlying error; logged but never sent to the client

	unquoted string // Text without the bytes that it quotes from a frame; "" if it quotes none
}

// WithoutInput returns the error with a text that quotes no frame payload. Use it before login, when a payload may hold a password.
func (e *Error) WithoutInput() *Error {
	plain := *e
	plain.Text = cmp.Or(e.unquoted, e.Text)
	return &plain
}

// Error returns the reply text followed by the cause, if any.
func (e *Error) Error() string {
	if e.Cause != nil {
		return e.ReplyText() + ": " + e.Cause.Error()
	}
	return e.ReplyText()
}

// Unwrap returns the cause.
func (e *Error) Unwrap() error { return e.Cause }

// ReplyText returns the text in RabbitMQ's format, "NAME - explanation". The result is at most 255 bytes.
func (e *Error) ReplyText() string {
	text := Name(e.Code)
	if e.Text != "" {
		text += " - " + e.Text
	}
	return cutReplyText(validText(text))
}

// validText converts text to valid UTF-8, interpreting each invalid byte as Latin-1 like RabbitMQ. Clients decode reply texts as UTF-8, but
// a reply text may quote an argument or routing key that contains arbitrary bytes.
func validText(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	var valid []byte
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		if size == 1 {
			r = rune(text[0])
		}
		valid, text = utf8.AppendRune(valid, r), text[size:]
	}
	return string(valid)
}

// Close returns the method that reports e to the client, and the channel number for that method. A hard error, or any error on channel 0,
// becomes connection.close on channel 0. Any other error becomes channel.close.
func (e *Error) Close(channel uint16) (uint16, Method) {
	if channel == 0 || Hard(e.Code) {
		return 0, &ConnectionClose{ReplyCode: e.Code, ReplyText: e.ReplyText(), ClassID: e.ClassID, MethodID: e.MethodID}
	}
	return channel, &ChannelClose{ReplyCode: e.Code, ReplyText: e.ReplyText(), ClassID: e.ClassID, MethodID: e.MethodID}
}

// cutReplyText truncates an overlong text to 252 bytes plus "...", as RabbitMQ does. It never splits a character, because
// clients decode reply texts as UTF-8.
func cutReplyText(text string) string {
	if len(text) <= replyTextMax {
		return text
	}
	end := replyTextMax - len("...")
	for back := 0; back < utf8.UTFMax-1 && !utf8.RuneStart(text[end]); back++ {
		end--
	}
	return text[:end] + "..."
}

// frameFault returns RabbitMQ's error for an invalid frame.
func frameFault(code uint16, frameType uint8, payload []byte, reason string) *Error {
	const snippet = 16
	which, size := "all", len(payload)
	if len(payload) > snippet {
		which, payload = "first 16", payload[:snippet]
	}
	if reason != "" {
		reason = ": " + reason
	}
	e := &Error{Code: code, Text: fmt.Sprintf("type %d, %s octets = %s%s", frameType, which, erlangText(payload), reason)}
	onlyIDs := frameType == FrameMethod && size <= methodHeaderSize+1 // a method without data, such as channel.open
	if size > 0 && !onlyIDs {
		e.unquoted = fmt.Sprintf("type %d, %d octets%s", frameType, size, reason)
	}
	return e
}

// Unexpected returns the error for a frame that is not allowed in the connection's current state.
func (f Frame) Unexpected() error { return frameFault(UnexpectedFrame, f.Type, f.Payload, "") }

// erlangText formats b like Erlang's ~p: as text if every byte is printable.
func erlangText(b []byte) string {
	if len(b) == 0 {
		return "<<>>"
	}
	if slices.ContainsFunc(b, func(c byte) bool { return c < ' ' || c > '~' }) {
		return erlangOctets(b)
	}
	return "<<" + strconv.Quote(string(b)) + ">>"
}

// erlangOctets formats bytes like Erlang's ~w, stopping at the length limit of a reply text.
func erlangOctets(b []byte) string {
	out := []byte("<<")
	for i, c := range b {
		if i > 0 {
			out = append(out, ',')
		}
		if len(out) > replyTextMax {
			break
		}
		out = strconv.AppendUint(out, uint64(c), 10)
	}
	return string(append(out, ">>"...))
}
