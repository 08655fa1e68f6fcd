package xmpp

import (
	"fmt"
	"io"
	"net"
	"strings"
	"testing"

	"github.com/warrenmq/warren/broker/protocol/xmpp/stanza"
)

func TestHandshakeErrorsQuoteNoInput(t *testing.T) {
	const marker = "hunter2"
	header := fmt.Sprintf(`<stream:stream xmlns='%s' xmlns:stream='%s' id='1'>`, stanza.NSComponent, stanza.NSStream)
	for _, input := range []string{
		marker, "<" + marker + ">", header + marker, header + "<" + marker + "/>", header + "<a></" + marker + ">", header + "<a>&" + marker + ";</a>",
	} {
		gateway, server := net.Pipe()
		go io.Copy(io.Discard, server)
		c := &conn{cfg: &Config{Domain: "gw"}, nc: gateway, reader: stanza.NewReader(strings.NewReader(input), MinStanzaSize)}
		if err := c.handshake(); err == nil || strings.Contains(err.Error(), marker) {
			t.Errorf("%s: %v", input, err)
		}
		gateway.Close()
	}
}
