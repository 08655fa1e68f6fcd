package main

import (
	"encoding/xml"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/wire"
	"github.com/warrenmq/warren/test/compat/scenarios"
)

// specification is the path of the AMQP XML definition. Both the codec and the reference page are generated from it.
const specification = "broker/wire/spec/amqp0-9-1.stripped.extended.xml"

type spec struct {
	Constants []struct {
		Name  string `xml:"name,attr"`
		Value uint16 `xml:"value,attr"`
		Class string `xml:"class,attr"` // soft-error, hard-error or nothing
	} `xml:"constant"`
	Classes []struct {
		Name    string   `xml:"name,attr"`
		Methods []method `xml:"method"`
	} `xml:"class"`
}

type method struct {
	Name     string `xml:"name,attr"`
	Takers   []side `xml:"chassis"`
	Response []struct {
		Name string `xml:"name,attr"`
	} `xml:"response"`
	Fields []struct {
		Name     string `xml:"name,attr"`
		Reserved bool   `xml:"reserved,attr"`
	} `xml:"field"`
}

type side struct {
	Name string `xml:"name,attr"`
}

// arguments lists the method's fields, except reserved ones.
func (m *method) arguments() string {
	var names []string
	for _, f := range m.Fields {
		if !f.Reserved {
			names = append(names, f.Name)
		}
	}
	return strings.Join(names, ", ")
}

// writeProtocol writes the reference for client authors. It fails if the notes in reference.go
// do not match the methods and reply codes of the specification.
func writeProtocol(out io.Writer) error {
	text, err := os.ReadFile(specification)
	if err != nil {
		return err
	}
	var s spec
	if err := xml.Unmarshal(text, &s); err != nil {
		return fmt.Errorf("%s: %w", specification, err)
	}
	told := make(map[string]bool)
	fmt.Fprint(out, protocolHead, "\n## Methods\n\nEach table first lists the methods that a client sends. The methods that only the server sends follow, and are marked *(server)*.\n"+
		"The server sends no response if *no-wait* is set.\n", permissionsHead)
	for _, c := range s.Classes {
		fmt.Fprintf(out, "\n### %s\n\n| Method | Arguments | Permission | Response | Notes |\n| --- | --- | --- | --- | --- |\n", c.Name)
		for _, taker := range []string{"server", "client"} {
			for _, m := range c.Methods {
				name := c.Name + "." + m.Name
				note, ok := methodNotes[name]
				if !slices.Contains(m.Takers, side{taker}) || (strings.HasSuffix(name, "-ok") && !ok) || (taker == "client" && told[name]) {
					continue
				}
				if !ok {
					return fmt.Errorf("methodNotes has no entry for %s", name)
				}
				told[name] = true
				answer := "–"
				if len(m.Response) > 0 {
					answer = m.Response[0].Name
				}
				permissions, ok := scenarios.Permissions(name)
				switch {
				case taker == "client":
					name, permissions = name+" (server)", "–"
				case !ok:
					return fmt.Errorf("scenarios.Permissions has no entry for %s", name)
				}
				fmt.Fprintf(out, "| %s | %s | %s | %s | %s |\n", name, m.arguments(), permissions, answer, cell(note))
			}
		}
	}
	if len(told) != len(methodNotes) {
		return fmt.Errorf("the specification has %d methods, but methodNotes has %d", len(told), len(methodNotes))
	}
	fmt.Fprint(out, "\n## Reply codes\n\nA soft error closes the channel, and a hard error closes the connection. As an exception, 403 closes the connection when a login fails.\n"+
		"The reply text consists of the code's name, ` - `, and RabbitMQ's wording of the error.\n\n| Code | Name | Closes | Cause |\n| --- | --- | --- | --- |\n")
	for _, c := range s.Constants {
		what := map[string]string{"soft-error": "channel", "hard-error": "connection"}[c.Class]
		if what == "" {
			continue
		}
		note, ok := codeNotes[c.Value]
		if !ok {
			return fmt.Errorf("codeNotes has no entry for %d", c.Value)
		}
		fmt.Fprintf(out, "| %d | %s | %s | %s |\n", c.Value, wire.Name(c.Value), what, cell(note))
	}
	fmt.Fprint(out, protocolTail)
	return nil
}

var cited = regexp.MustCompile(`\([A-Z]\d+(, [A-Z]\d+)*\)`)

// linked turns compatibility row citations such as (H1, H2) into links.
func linked(text string) (string, error) {
	anchors := make(map[string]string) // link targets by compatibility row ID
	for _, s := range scenarios.Sections() {
		title := strings.NewReplacer(",", "", "'", "").Replace(s.Letter + " " + s.Title)
		for _, r := range s.Rows {
			anchors[r.ID] = strings.ReplaceAll(strings.ToLower(title), " ", "-")
		}
	}
	var unknown error
	text = cited.ReplaceAllStringFunc(text, func(rows string) string {
		links := strings.Split(strings.Trim(rows, "()"), ", ")
		for i, id := range links {
			if anchors[id] == "" {
				unknown = fmt.Errorf("compatibility.md has no row %s", id)
			}
			links[i] = fmt.Sprintf("[%s](../internals/compatibility.md#%s)", id, anchors[id])
		}
		return "(" + strings.Join(links, ", ") + ")"
	})
	return text, unknown
}
