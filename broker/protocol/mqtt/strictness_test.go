package mqtt

import (
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/warrenmq/warren/broker/protocol/mqtt/packet"
	mc "github.com/warrenmq/warren/test/mqttclient"
)

func TestOnlyMQTT31IgnoresUnusedBits(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		for _, v := range []packet.Version{packet.V31, v3} {
			flagsAt := len((&packet.Connect{Version: v}).Append(nil)) - len("f"+"ka"+"id")
			for _, bits := range []struct {
				at  int
				set byte
			}{{0, 0x0F}, {flagsAt, 0x01}, {flagsAt, 0x38}, {flagsAt, 0xC0}} {
				connect := (&packet.Connect{Version: v, CleanStart: true, ClientID: "c"}).Append(nil)
				connect[bits.at] |= bits.set
				c := r.dial(v)
				c.write(connect)
				if v != packet.V31 {
					c.expect(closed)
					continue
				}
				subscribe := mc.Subscribe("a", 0xFC).Append(nil, v)
				subscribe[0] |= 0x09
				c.write(append(subscribe, 0xCF, 0))
				c.expectOnly("CONNACK", "SUBACK #1 0x00", "PINGRESP")
			}
		}
	})
}

func TestResponsesRespectTheClientsMaximumPacketSize(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		limited := func(size uint32) packet.Connect {
			return packet.Connect{ClientID: "c", Properties: number(packet.MaximumPacketSize, size)}
		}
		c := r.connect(v5, limited(16))
		r.open(v5, limited(4), closed)
		r.open(v5, limited(5), "CONNACK 0x95", closed)
		r.open(v5, limited(15), "CONNACK 0x95", closed)
		subscribe := mc.Subscribe("a", 1)
		subscribe.Filters = slices.Repeat(subscribe.Filters, 12)
		c.send(subscribe).expect("DISCONNECT 0x95", closed)
	})
}

func TestOversizedConnectGetsAReasonCodeBeforeItIsComplete(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		c := r.dial(v5)
		connect := (&packet.Connect{Version: v5, HasPassword: true, Password: strings.Repeat("x", 0xFFFF)}).Append(nil)
		c.write(connect[:5])
		c.write(connect[5:20])
		c.expect("CONNACK 0x95", closed)
	})
}

func TestUnspecifiedErrorIsNotValidInEveryPacket(t *testing.T) {
	run(t, func(t *testing.T, r *rig) {
		for _, kind := range []packet.Type{packet.PUBREL, packet.PUBCOMP} {
			r.connect(v5, mc.Clean("")).send(&packet.Ack{Type: kind, ID: 1, Reason: packet.UnspecifiedError}).expect("DISCONNECT 0x82", closed)
		}
	})
}

func TestErrorsDoNotQuoteAMalformedConnect(t *testing.T) {
	const secret = "s3cret"
	encode := func(p packet.Connect) []byte {
		p.Version = v5
		return p.Append(nil)
	}
	run(t, func(t *testing.T, r *rig) {
		var log strings.Builder
		r.coreCfg.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		responseTopic := packet.Properties{}.AppendString(packet.ResponseTopic, secret+"#")
		truncated := encode(packet.Connect{ClientID: secret, HasUser: true})
		truncated[len(truncated)-1] = 9
		for name, input := range map[string][]byte{
			"protocol name":         []byte("\x10\x09\x00\x06" + secret + "\x05"),
			"client ID":             encode(packet.Connect{ClientID: secret + "\n"}),
			"field after the ID":    truncated,
			"will topic":            encode(packet.Connect{Will: &packet.Will{Topic: secret + "#"}}),
			"response topic":        encode(packet.Connect{Will: &packet.Will{Topic: "a", Properties: responseTopic}}),
			"authentication method": encode(packet.Connect{Properties: packet.Properties{}.AppendString(packet.AuthenticationMethod, secret)}),
		} {
			c := r.dial(v5)
			c.write(input)
			time.Sleep(time.Minute) // refusals are logged at a limited rate
			if response := c.next(); strings.Contains(string(response.Properties), secret) {
				t.Errorf("%s: the response has the properties %q", name, response.Properties)
			}
		}
		r.stop()
		if !strings.Contains(log.String(), "invalid CONNECT") || strings.Contains(log.String(), secret) {
			t.Errorf("the log has:\n%s", &log)
		}
	})
}
