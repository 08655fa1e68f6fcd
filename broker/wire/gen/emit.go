package main

import (
	"bytes"
	"fmt"
	"strings"

	"github.com/warrenmq/warren/internal/xslices"
)

// writeCodes generates the reply codes, with the wire name and scope (channel or connection) of each code.
func writeCodes(w *bytes.Buffer, s *spec) {
	codes := xslices.Filter(s.Constants, func(c constant) bool { return c.Class != "" || c.Name == "reply-success" })
	fmt.Fprint(w, "// Reply codes. A hard one closes the connection, a soft one its channel.\nconst (\n")
	for _, c := range codes {
		fmt.Fprintf(w, "%s uint16 = %d", goName(c.Name), c.Value)
		if c.Class != "" {
			fmt.Fprintf(w, " // %s", strings.TrimSuffix(c.Class, "-error"))
		}
		fmt.Fprintln(w)
	}
	fmt.Fprint(w, ")\n\nvar codeNames = map[uint16]string{\n")
	for _, c := range codes {
		fmt.Fprintf(w, "%s: %q,\n", goName(c.Name), strings.ToUpper(strings.ReplaceAll(c.Name, "-", "_")))
	}
	fmt.Fprint(w, "}\n\n")
	fmt.Fprint(w, "// Hard reports whether an error of this code closes the connection rather than the channel.\n"+
		"// A code that the specification does not know is hard.\nfunc Hard(code uint16) bool {\nswitch code {\ncase ")
	var soft []string
	for _, c := range codes {
		if c.Class != "hard-error" {
			soft = append(soft, goName(c.Name))
		}
	}
	fmt.Fprintf(w, "%s: return false\n}\nreturn true\n}\n", strings.Join(soft, ", "))
}

func writeMethods(w *bytes.Buffer, s *spec) {
	fmt.Fprint(w, "// Classes.\nconst (\n")
	for _, c := range s.Classes {
		fmt.Fprintf(w, "Class%s uint16 = %d\n", goName(c.Name), c.Index)
	}
	fmt.Fprint(w, ")\n\n// Keys of the methods, as PeekMethod gives them.\nconst (\n")
	for _, c := range s.Classes {
		for _, m := range c.Methods {
			fmt.Fprintf(w, "Key%s%s MethodKey = %d<<16 | %d\n", goName(c.Name), goName(m.Name), c.Index, m.Index)
		}
	}
	fmt.Fprint(w, ")\n\n// newMethod returns an empty method, nil for a key that the specification does not know.\n"+
		"func newMethod(key MethodKey) Method {\nswitch key {\n")
	for _, c := range s.Classes {
		for _, m := range c.Methods {
			name := goName(c.Name) + goName(m.Name)
			fmt.Fprintf(w, "case Key%s: return new(%s)\n", name, name)
		}
	}
	fmt.Fprint(w, "}\nreturn nil\n}\n")
	for _, c := range s.Classes {
		for _, m := range c.Methods {
			writeMethod(w, c, m)
		}
	}
}

func writeMethod(w *bytes.Buffer, c class, m method) {
	name, wireName := goName(c.Name)+goName(m.Name), c.Name+"."+m.Name
	fields := xslices.Map(m.Fields, func(f field) string { return "\n" + goName(f.Name) + " " + goTypes[f.kind()] })
	fmt.Fprintf(w, "\n// %s is %s.\ntype %s struct{%s}\n\n", name, wireName, name, strings.Join(fields, ""))
	fmt.Fprintf(w, "// ID returns %d, %d.\nfunc (*%s) ID() (class, method uint16) { return %d, %d }\n\n", c.Index, m.Index, name, c.Index, m.Index)
	fmt.Fprintf(w, "// Name returns %q.\nfunc (*%s) Name() string { return %q }\n\n", wireName, name, wireName)
	if len(m.Fields) == 0 {
		fmt.Fprintf(w, "func (*%s) decode(*decoder) {}\n\nfunc (*%s) append(b []byte) []byte { return b }\n", name, name)
		return
	}
	fmt.Fprintf(w, "func (m *%s) decode(d *decoder) {\n", name)
	forFields(m.Fields, func(bits []field) { writeDecodeBits(w, bits) }, func(f field) {
		read := f.kind()
		if c.Name == "basic" && f.Name == "routing-key" {
			read = "messageKey"
		}
		fmt.Fprintf(w, "m.%s = d.%s()\n", goName(f.Name), read)
	})
	fmt.Fprintf(w, "}\n\nfunc (m *%s) append(b []byte) []byte {\n", name)
	var calls []string
	forFields(m.Fields, func(bits []field) { calls = append(calls, appendBitsCall(bits)) }, func(f field) {
		calls = append(calls, fmt.Sprintf("append%s(b, m.%s)", goName(f.kind()), goName(f.Name)))
	})
	for _, call := range calls[:len(calls)-1] {
		fmt.Fprintf(w, "b = %s\n", call)
	}
	fmt.Fprintf(w, "return %s\n}\n", calls[len(calls)-1])
}

// forFields visits the fields in order. Consecutive bit fields, which are packed on the wire, go to the first callback as a group.
// Every other field goes to the second callback.
func forFields(fields []field, bits func([]field), one func(field)) {
	for len(fields) > 0 {
		if fields[0].Type != "bit" {
			one(fields[0])
			fields = fields[1:]
			continue
		}
		n := 1
		for n < len(fields) && n < 8 && fields[n].Type == "bit" {
			n++
		}
		bits(fields[:n])
		fields = fields[n:]
	}
}

func writeDecodeBits(w *bytes.Buffer, fields []field) {
	if len(fields) == 1 {
		fmt.Fprintf(w, "m.%s = d.octet()&1 != 0\n", goName(fields[0].Name))
		return
	}
	fmt.Fprint(w, "bits := d.octet()\n")
	for i, f := range fields {
		fmt.Fprintf(w, "m.%s = bits&%d != 0\n", goName(f.Name), 1<<i)
	}
}

func appendBitsCall(fields []field) string {
	var terms []string
	for i, f := range fields {
		term := "bit(m." + goName(f.Name) + ")"
		if i > 0 {
			term += fmt.Sprintf("<<%d", i)
		}
		terms = append(terms, term)
	}
	return fmt.Sprintf("append(b, %s)", strings.Join(terms, "|"))
}
