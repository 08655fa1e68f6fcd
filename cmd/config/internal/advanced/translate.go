package advanced

import (
	"cmp"
	"path"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/internal/erlang"
)

// Entry is one part of a parameter. Its key is empty if Warren has no use for the whole parameter.
type Entry struct {
	conf.Setting
	Name    string // as the operator wrote it, such as rabbit.ssl_options.verify
	Problem string // why the entry has no value
	Secret  bool   // whether the value was encrypted, or is a key
}

// Translator turns parameters into entries.
type Translator struct {
	Reads   func(key string) bool // whether a setting has the key
	Decrypt func(text string) (string, error)
	Read    func(file string) ([]byte, error)
}

// Limits that bound the work of comparing every entry with every setting.
const (
	MaxEntries   = 5000 // of one parameter
	maxNameBytes = 512
)

// Translate returns the entries of a parameter. It stops soon after it has more than MaxEntries.
func (t Translator) Translate(p Parameter) (entries []Entry) {
	n := node{value: p.Value, name: p.String(), line: p.Line, t: &t, of: &p, entries: &entries}
	m, mapped := mappings()[p.String()]
	if !mapped {
		n.whole()
		return entries
	}
	n.as(m.key).translate()
	return entries
}

// Like reports whether a key matches one of the space-separated patterns, in which * stands for any text.
func Like(patterns, key string) bool {
	key = strings.ReplaceAll(key, "/", "_") // * does not match a slash
	for pattern := range strings.FieldsSeq(patterns) {
		if matches, err := path.Match(pattern, key); matches && err == nil {
			return true
		}
	}
	return false
}

// node is a term inside a parameter, with the key that it stands for.
type node struct {
	value     any
	key, name string
	word      string // the name of an option within its list
	line      int
	secret    bool

	t       *Translator
	of      *Parameter
	entries *[]Entry
}

func (n node) as(key string) node {
	n.key = key
	return n
}

func (n node) with(value any) node {
	n.value, n.line = value, cmp.Or(n.of.lines.Of(value), n.line)
	return n
}

// below returns the node for a value whose key has more words.
func (n node) below(words string, value any) node { return n.with(value).as(n.key + "." + words) }

// renamed replaces the last word of the key, or removes it.
func (n node) renamed(words string) node {
	return n.as(strings.TrimSuffix(n.key[:strings.LastIndexByte(n.key, '.')+1]+words, "."))
}

func escaped(word string) string { return strings.ReplaceAll(word, ".", `\.`) }

func (n node) add(value, problem string) {
	line := conf.Setting{Key: n.key, Value: value, File: n.of.Source, Line: n.line}
	*n.entries = append(*n.entries, Entry{Setting: line, Name: n.name, Problem: problem, Secret: n.secret})
}

func (n node) emit(value string)   { n.add(value, "") }
func (n node) fail(problem string) { n.add("", problem) }

// whole makes the term's own text the value.
func (n node) whole() { n.emit(erlang.Format(n.value)) }

// expected reports a value that has the wrong form.
func (n node) expected(form string) {
	if what, is := n.value.(erlang.Opaque); is {
		n.fail("its value is " + string(what) + ", which Warren cannot evaluate")
		return
	}
	n.fail("its value must be " + form)
}

// translate uses the key's converter, if it has one.
func (n node) translate() {
	if convert := converterOf(n.key); convert != nil {
		convert(n)
		return
	}
	n.flatten()
}

// flatten translates the regular forms: options add their names to the key, and the items of a list their numbers.
func (n node) flatten() {
	list, isList := n.value.(erlang.List)
	_, isMap := n.value.(erlang.Map)
	hasOptions := isMap || slices.ContainsFunc(list, func(item any) bool { _, is := item.(erlang.Tuple); return is })
	switch {
	case n.value == erlang.Atom("undefined"): // RabbitMQ's way to leave a value unset
	case !hasOptions && isList && n.t.Reads(n.key+".1"):
		n.eachItem(node.item)
	case hasOptions, isList && !n.t.Reads(n.key):
		n.eachOption(node.translate)
	default:
		n.scalar()
	}
}

// text returns a single value, decrypted. If there is none, it reports the problem.
func (n *node) text() (string, bool) {
	value := n.value
	tag, inner, _ := erlang.Pair(value)
	if tag == "encrypted" {
		value = inner
	}
	text, ok := erlang.Text(value)
	if !ok {
		text, ok = erlang.Characters(value)
	}
	switch {
	case !ok:
		n.expected("a string, an atom or a number")
	case tag == "encrypted" && n.t.Reads(n.key): // an unused value needs no passphrase
		var err error
		n.secret = true
		if text, err = n.t.Decrypt(text); err != nil {
			n.fail("it cannot be decrypted: " + err.Error())
			return "", false
		}
	}
	return text, ok
}

func (n node) scalar() {
	if text, ok := n.text(); ok {
		n.emit(text)
	}
}

// itemText is text for an item of a list. Settings hold their lists as comma-separated text, in which none means an empty list.
func (n *node) itemText() (string, bool) {
	text, ok := n.text()
	if ok && (strings.TrimSpace(text) != text || text == "" || text == "none" || strings.Contains(text, ",")) {
		n.fail("an item must not be empty or none, contain a comma, or have spaces around it")
		return "", false
	}
	return text, ok
}

func (n node) item() {
	if text, ok := n.itemText(); ok {
		n.emit(text)
	}
}

func (n node) isEmpty() bool {
	text, ok := erlang.Characters(n.value)
	return ok && text == ""
}

// eachItem visits the items of a list, under the keys KEY.1, KEY.2 and so on.
func (n node) eachItem(visit func(node)) {
	list, ok := n.value.(erlang.List)
	if !ok && !n.isEmpty() {
		n.expected("a list")
	}
	for i, item := range list {
		if len(*n.entries) > MaxEntries {
			return
		}
		visit(n.below(strconv.Itoa(i+1), item))
	}
}

// eachOption visits the entries of a property list or a map, under the keys KEY.NAME.
func (n node) eachOption(visit func(node)) {
	list, isList := n.value.(erlang.List)
	entries, isMap := n.value.(erlang.Map)
	if !isList && !isMap {
		n.expected("a list of {key, value} pairs")
	}
	seen := make(map[string]any)
	for _, item := range slices.Concat[[]any](list, entries) {
		word, value, ok := option(item)
		switch {
		case len(*n.entries) > MaxEntries:
			return
		case !ok:
			n.with(item).expected("a list of {key, value} pairs")
			continue
		case len(n.name)+len(word) >= maxNameBytes:
			n.fail("the full name of an option is longer than " + strconv.Itoa(maxNameBytes) + " bytes")
			continue
		}
		child := n.with(item).as(n.key + "." + escaped(word))
		child.value, child.name, child.word = value, n.name+"."+word, word
		switch earlier, repeated := seen[word]; {
		case !repeated:
			seen[word] = value
			visit(child)
		case !reflect.DeepEqual(earlier, value): // some of Erlang's libraries take the first value, and others the last
			child.fail("it appears twice, with different values")
		}
	}
}

// option splits an item of a property list. An atom is short for {Atom, true}.
func option(item any) (word string, value any, ok bool) {
	if atom, is := item.(erlang.Atom); is {
		return string(atom), erlang.Atom("true"), true
	}
	tuple, _ := item.(erlang.Tuple)
	if len(tuple) < 2 {
		return "", nil, false
	}
	word, ok = erlang.Text(tuple[0])
	if len(tuple) > 2 {
		return word, tuple[1:], ok
	}
	return word, tuple[1], ok
}
