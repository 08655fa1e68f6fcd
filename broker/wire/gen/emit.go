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
	fmt.Fprint(w, ")\n\n// constructors has a function for each method of the specification, which returns an empty value.\n"+
		"var constructors = map[MethodKey]func() Method{\n")
	for _, c := range s.Classes {
		for _, m := range c.Methods {
			name := goName(c.Name) + goName(m.Name)
			fmt.Fprintf(w, "Key%s: func() Method { return new(%s) },\n", name, name)
		}
	}
	fmt.Fprint(w, "}\n")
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
		fmt.Fprintf(w, "func (*%s) fields(c coder) coder { return c }\n", name)
		return
	}
	fmt.Fprintf(w, "func (m *%s) fields(c coder) coder {\n", name)
	for rest := m.Fields; len(rest) > 0; {
		kind, n := rest[0].kind(), 1
		if kind == "bit" { // consecutive bits share an octet
			kind = "bits"
			for n < len(rest) && n < 8 && rest[n].Type == "bit" {
				n++
			}
		} else if c.Name == "basic" && rest[0].Name == "routing-key" {
			kind = "messageKey"
		}
		pointers := xslices.Map(rest[:n], func(f field) string { return "&m." + goName(f.Name) })
		fmt.Fprintf(w, "c.%s(%s)\n", kind, strings.Join(pointers, ", "))
		rest = rest[n:]
	}
	fmt.Fprint(w, "return c\n}\n")
}
