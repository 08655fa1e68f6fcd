package listener

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"math"
	"unicode/utf8"

	"github.com/gobwas/ws"
)

// wsDecoder turns a client's WebSocket frames into a byte stream. It decodes in place, so it needs no buffer. The input may be split at any
// byte, so decoding can continue after a read timeout.
type wsDecoder struct {
	maxMessage int64 // 0: no limit
	rejectText bool
	onPing     func(payload []byte) // must not retain the payload

	header    [ws.MaxHeaderSize]byte // the next frame's header
	headerLen int
	reader    bytes.Reader           // reads from header
	scratch   [ws.MaxHeaderSize]byte // for ws.ReadHeaderBuffer
	inPayload bool
	frame     ws.Header // the current frame's header; valid while inPayload is set
	offset    int64     // position in the frame's payload
	control   []byte    // the payload of a control frame so far

	fragmented bool   // a message is incomplete
	text       bool   // the current message is text
	size       int64  // size of the current message
	partial    []byte // an incomplete UTF-8 sequence at the end of the text so far
}

// wsClose describes why the input ended. Its status is sent in the server's close frame.
type wsClose struct {
	status ws.StatusCode // 0: the close frame has no payload
	err    error         // the error returned by Read; io.EOF if the client sent a close frame
}

func violation(status ws.StatusCode, format string, args ...any) *wsClose {
	return &wsClose{status, fmt.Errorf("WebSocket: "+format, args...)}
}

// decode consumes all of b and leaves the decoded message data in b[:n]. A non-nil end means that the input has ended with a close frame or
// an error, and decode must not be called again.
func (d *wsDecoder) decode(b []byte) (n int, end *wsClose) {
	for rest := b; len(rest) > 0; {
		if !d.inPayload {
			if rest, end = d.readHeader(rest); end != nil || !d.inPayload {
				return n, end
			}
		}
		chunk := rest[:min(int64(len(rest)), d.frame.Length-d.offset)]
		rest = rest[len(chunk):]
		ws.Cipher(chunk, d.frame.Mask, int(d.offset%4))
		d.offset += int64(len(chunk))
		d.inPayload = d.offset < d.frame.Length
		switch {
		case d.frame.OpCode.IsControl():
			if end = d.readControl(chunk); end != nil {
				return n, end
			}
		case d.text && !d.validText(chunk, !d.inPayload && d.frame.Fin):
			return n, violation(ws.StatusInvalidFramePayloadData, "text message is not valid UTF-8; send binary data in binary messages")
		default:
			n += copy(b[n:], chunk)
		}
	}
	return n, nil
}

// readHeader consumes header bytes, and begins the frame if its header is complete.
func (d *wsDecoder) readHeader(b []byte) (rest []byte, end *wsClose) {
	had := d.headerLen
	d.headerLen += copy(d.header[had:], b)
	d.reader.Reset(d.header[:d.headerLen])
	h, err := ws.ReadHeaderBuffer(&d.reader, d.scratch[:])
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return nil, nil
	}
	state := ws.StateServerSide
	if d.fragmented {
		state |= ws.StateFragmented
	}
	if err == nil {
		err = ws.CheckHeader(h, state)
	}
	if err != nil {
		return nil, violation(ws.StatusProtocolError, "%w", err)
	}
	rest = b[d.headerLen-d.reader.Len()-had:]
	d.frame, d.offset, d.inPayload, d.headerLen = h, 0, true, 0
	if h.OpCode.IsControl() {
		return rest, nil
	}
	if !d.fragmented {
		d.text, d.size = h.OpCode == ws.OpText, 0
	}
	d.fragmented = !h.Fin
	d.size += min(h.Length, math.MaxInt64-d.size)
	switch {
	case d.text && d.rejectText:
		return nil, violation(ws.StatusUnsupportedData, "received a text message, but this protocol requires binary messages")
	case d.maxMessage > 0 && d.size > d.maxMessage:
		return nil, violation(ws.StatusMessageTooBig,
			"message of at least %d bytes exceeds the limit of %d bytes; raise ws_opts.max_frame_size", d.size, d.maxMessage)
	}
	return rest, nil
}

// readControl collects the payload of a control frame, and acts on the complete frame.
func (d *wsDecoder) readControl(chunk []byte) *wsClose {
	d.control = append(d.control, chunk...)
	if d.inPayload {
		return nil
	}
	payload := d.control
	d.control = d.control[:0]
	switch {
	case d.frame.OpCode == ws.OpPing:
		d.onPing(payload)
	case d.frame.OpCode == ws.OpClose && len(payload) == 0:
		return &wsClose{0, io.EOF}
	case d.frame.OpCode == ws.OpClose:
		status, reason := ws.ParseCloseFrameData(payload)
		if err := ws.CheckCloseFrameData(status, reason); err != nil {
			return violation(ws.StatusProtocolError, "close frame: %w", err)
		}
		return &wsClose{status, io.EOF}
	}
	return nil
}

// validText checks the next chunk of a text message, which may start or end inside a character.
func (d *wsDecoder) validText(chunk []byte, last bool) bool {
	for len(d.partial) > 0 && len(chunk) > 0 {
		d.partial, chunk = append(d.partial, chunk[0]), chunk[1:]
		if utf8.FullRune(d.partial) {
			if !utf8.Valid(d.partial) {
				return false
			}
			d.partial = d.partial[:0]
		}
	}
	for i := max(0, len(chunk)-(utf8.UTFMax-1)); i < len(chunk); i++ {
		if !utf8.FullRune(chunk[i:]) {
			d.partial, chunk = append(d.partial, chunk[i:]...), chunk[:i]
		}
	}
	return utf8.Valid(chunk) && (!last || len(d.partial) == 0)
}
