package stanza

import (
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"testing/iotest"
)

const (
	header = `<?xml version='1.0'?><stream:stream xmlns:stream='http://etherx.jabber.org/streams' xmlns='jabber:component:accept' id='s1'>`
	limit  = 32 << 10
)

func open(t testing.TB, input string) *Reader {
	t.Helper()
	r := NewReader(iotest.OneByteReader(strings.NewReader(header+input)), limit)
	if id, err := r.ReadHeader(); id != "s1" || err != nil {
		t.Fatalf("stream ID %q, %v", id, err)
	}
	return r
}

func TestReaderFindsTheEndOfAStanza(t *testing.T) {
	r := open(t, " \n<message id='/>' to=\"'\"><body>a &lt; &#x62;<![CDATA[</body>]]]></body><x xmlns='y'/></message> <iq xmlns='jabber:client'/>"+Footer)
	for _, want := range []string{`<message id='/&gt;' to='&apos;'><body>a &lt; b&lt;/body&gt;]</body><x xmlns='y'/></message>`, `<iq/>`} {
		if e, err := r.Next(); err != nil || string(e.Append(nil)) != want {
			t.Fatalf("got %+v, %v, want %s", e, err, want)
		}
	}
	if _, err := r.Next(); err != io.EOF {
		t.Errorf("got %v at the end of the stream", err)
	}
}

func TestReaderContinuesAfterAnInvalidStanza(t *testing.T) {
	for want, content := range map[string]string{
		"the limit is 32768": strings.Repeat("x", 8*limit),
		"33 levels deep":     strings.Repeat("<a>", MaxDepth) + strings.Repeat("</a>", MaxDepth),
		"4097 elements":      strings.Repeat("<a/>", MaxElements),
		"entity &custom;":    "&custom;",
		"closed by </b>":     "<a></b>",
		"invalid UTF-8":      "\xff",
	} {
		r := open(t, "<message id='1'>"+content+"</message><iq/>")
		e, err := r.Next()
		if refusal, ok := errors.AsType[*Error](err); !ok || !strings.Contains(refusal.Text, want) || e.Attr("id") != "1" || len(r.buf) > limit {
			t.Errorf("%s: got %+v, %v with %d bytes buffered", want, e, err, len(r.buf))
		}
		if e, err := r.Next(); err != nil || e.Name != "iq" {
			t.Errorf("%s: the next stanza is %+v, %v", want, e, err)
		}
	}
}

func TestMalformedOrRestrictedXMLCausesAStreamError(t *testing.T) {
	for input, want := range map[string]string{
		`<!DOCTYPE a [<!ENTITY b "c">]>`: "restricted-xml",
		`<message><!-- a --></message>`:  "restricted-xml",
		`<message><?a b?></message>`:     "restricted-xml",
		`text`:                           "not-well-formed",
		`<![CDATA[a]]>`:                  "not-well-formed",
		`<stream:error><conflict xmlns='` + NSStreamErrors + `'/></stream:error>`: "conflict",
	} {
		_, err := open(t, input).Next()
		if e, ok := errors.AsType[*StreamError](err); !ok || e.Condition != want || e.Remote != (want == "conflict") {
			t.Errorf("%s: got %v, want %s", input, err, want)
		}
	}
	for _, input := range []string{"HTTP/1.1 400", "<html>", "<!DOCTYPE a>" + header, "<stream:stream a='" + strings.Repeat("x", maxHeaderBytes) + "'>"} {
		_, err := NewReader(strings.NewReader(input), limit).ReadHeader()
		if _, ok := errors.AsType[*StreamError](err); !ok {
			t.Errorf("header %.20s: got %v", input, err)
		}
	}
}

func TestHandshake(t *testing.T) { // the SHA-1 test vector for "abc"
	if got := string(Handshake("a", "bc").Append(nil)); got != "<handshake>a9993e364706816aba3e25717850c26c9cd0d89d</handshake>" {
		t.Error(got)
	}
}

func TestParseJID(t *testing.T) {
	for text, want := range map[string]JID{"d": {Domain: "d"}, "A@D/R/@ x": {"a", "d", "R/@ x"}, "d/a@b": {"", "d", "a@b"}} {
		if got, err := ParseJID(text); got != want || err != nil {
			t.Errorf("%s: got %+v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "@d", "a@", "a@d/", "a@b@d", "a b@d", "a@d/\n", "\xff@d", strings.Repeat("a", 1024) + "@d"} {
		if got, err := ParseJID(text); err == nil {
			t.Errorf("%q: got %+v", text, got)
		}
	}
	if got := EscapeLocal(`My x@y\é.z`); got != `\4dy\20x\40y\5c\c3\a9.z` {
		t.Error(got)
	}
}

// The Reader must stay within its size limit, and any accepted text must be encodable again.
func FuzzReader(f *testing.F) {
	f.Add(`<message from='a@b/c' xml:lang='en'><body>a&amp;<![CDATA[b]]></body><x xmlns='y'/></message> <iq/>`)
	f.Add(`<stream:error><conflict xmlns='urn:ietf:params:xml:ns:xmpp-streams'/></stream:error></stream:stream>`)
	f.Add(`<!DOCTYPE a><a></b>`)
	f.Fuzz(func(t *testing.T, input string) {
		for r := open(t, input); ; {
			e, err := r.Next()
			if len(r.buf) > limit {
				t.Fatalf("%d bytes are buffered", len(r.buf))
			}
			if _, skipped := errors.AsType[*Error](err); skipped {
				continue
			} else if err != nil {
				return
			}
			checkTextSurvives(t, e.Text)
		}
	})
}

// Escaped text must never parse as markup. An escaped name must stay within its own part of a JID.
func FuzzEscaping(f *testing.F) {
	for _, seed := range []string{"</body><x a='\"", "\r\n\t]]>", "\x00\xff\uffff", `A\5c\2@/`} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if text == "" || len(text) > 255 {
			return
		}
		checkTextSurvives(t, text)
		want := JID{EscapeLocal(text), "d", EscapeResource(text)}
		if got, err := ParseJID(want.String()); got != want || err != nil || Unescape(got.Local) != text || Unescape(got.Resource) != text {
			t.Fatalf("%q came back as %+v, %v", text, got, err)
		}
	})
}

func checkTextSurvives(t *testing.T, text string) {
	if len(text) > limit/16 {
		return
	}
	want := New(NSComponent, "message", "id", text).Add(NewText(NSComponent, "body", text))
	got, err := open(t, string(want.Append(nil))).Next()
	if err != nil || len(got.Children) != 1 || len(got.Attrs) > 1 || (IsText(text) && !reflect.DeepEqual(got, want)) {
		t.Fatalf("%q came back as %+v, %v", text, got, err)
	}
}
