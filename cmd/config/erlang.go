package config

import (
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/conf"
	"github.com/warrenmq/warren/cmd/config/internal/advanced"
	"github.com/warrenmq/warren/internal/xslices"
)

// erlangState records what the Erlang arguments and files have set.
type erlangState struct {
	commandLine          string // the Erlang arguments on the server's command line
	cookie, cookieSource string // from -setcookie
	files                []string
	entries              []advanced.Entry // those that became lines
	beneath              []conf.Setting   // the lines of rabbitmq.conf, before parameters replaced any
	tuning               []*tuning
	versions             tlsfiles.Versions // from ssl.protocol_version
}

const maxErlangParameters = 5000

// erlangOverlay lays the parameters of Erlang applications over the lines of rabbitmq.conf, so that both reach the table of settings in
// the same way.
type erlangOverlay struct {
	s          *Settings
	translator advanced.Translator
	// decoder has the parameter that decrypts the others.
	decoder, others []advanced.Parameter
	trial           table // a second table, to try values on
}

// readErlang reads the files and then the arguments. As in RabbitMQ, both override rabbitmq.conf, and the last value wins.
func (s *Settings) readErlang(from conf.Sources) (*erlangOverlay, error) {
	decrypt := func(text string) (string, error) {
		term, err := s.decryptLine(conf.Setting{Value: text})
		return term.Text, err
	}
	o := &erlangOverlay{s: s, translator: advanced.Translator{Reads: s.table.reads, Read: from.Read, Decrypt: decrypt}}
	all, err := s.fileParameters(from)
	all = append(all, s.argumentParameters(from)...)
	if len(all) > maxErlangParameters {
		return o, fmt.Errorf("%s: there are more than %d Erlang parameters; remove some", all[maxErlangParameters].Place(), maxErlangParameters)
	}
	for i, p := range all {
		switch j := slices.IndexFunc(all[i+1:], func(later advanced.Parameter) bool { return later.App == p.App && later.Name == p.Name }); {
		case j >= 0:
			if later := all[i+1+j]; !reflect.DeepEqual(p.Value, later.Value) {
				s.warn("%s: %s has no effect, because %s sets it again", p.Place(), p, later.Place())
			}
		case p.String() == "rabbit.config_entry_decoder":
			o.decoder = append(o.decoder, p)
		default:
			o.others = append(o.others, p)
		}
	}
	if len(all) > 0 {
		o.trial = New().table
	}
	return o, err
}

// over returns the lines that are in effect with the parameters.
func (o *erlangOverlay) over(lines []conf.Setting, parameters []advanced.Parameter) []conf.Setting {
	var added []conf.Setting
	for _, p := range parameters {
		refused := len(o.s.refusals.found)
		entries := o.usable(p)
		if len(entries) == 0 && len(o.s.refusals.found) > refused { // if it is waived, rabbitmq.conf still applies
			continue
		}
		lines = o.withoutReplaced(lines, p, entries)
		if !p.IsTuning() {
			added, o.s.erlang.entries = append(added, linesOf(entries)...), append(o.s.erlang.entries, entries...)
		}
	}
	return append(lines, added...)
}

// usable returns the entries of a parameter that Warren can apply. It reports the others, and records the values for tuning.
func (o *erlangOverlay) usable(p advanced.Parameter) []advanced.Entry {
	entries := o.translator.Translate(p)
	if len(entries) > advanced.MaxEntries {
		o.reject(p, entries[0], fmt.Sprintf("it has more than %d values", advanced.MaxEntries))
		return nil
	}
	entries = o.s.withoutUnsupported(slices.DeleteFunc(entries, func(e advanced.Entry) bool { return !o.accept(p, e) }))
	lines := linesOf(entries)
	for i, row := range o.s.table {
		found := row.found(lines)
		if len(found) == 0 {
			continue
		}
		first, text := entries[slices.Index(lines, found[0])], row.text(found)
		switch err := o.trial[i].Value.Set(text); {
		case err != nil:
			problem := row.withoutSecret(err).Error()
			if row.Default != "" { // an operator must see what a waiver would open
				problem += fmt.Sprintf(" (without it, the value in rabbitmq.conf applies, or else %s)", row.Default)
			}
			o.reject(p, first, problem)
			entries = slices.DeleteFunc(entries, func(e advanced.Entry) bool { return row.reads(e.Key) })
			lines = linesOf(entries)
		case p.IsTuning():
			o.s.erlang.tuning = append(o.s.erlang.tuning, &tuning{by: first, row: row, text: text})
		}
	}
	return entries
}

// accept reports whether an entry becomes a line. If not, it decides the entry's fate.
func (o *erlangOverlay) accept(p advanced.Parameter, e advanced.Entry) bool {
	read := o.s.table.reads(e.Key)
	switch {
	case e.Problem != "" && (read || o.s.table.readsBelow(e.Key) || fateOf(e.Key, "") == fate{}):
		o.reject(p, e, e.Problem)
	case read, e.Key == discoveryBackend:
		if e.Secret {
			o.s.conceal(e.Key)
		}
		return true
	case o.s.table.readsBelow(e.Key):
		o.reject(p, e, "its value must be a list")
	default:
		o.s.judge(e)
	}
	return false
}

// reject reports an entry whose value is unusable.
func (o *erlangOverlay) reject(p advanced.Parameter, e advanced.Entry, problem string) {
	if p.IsTuning() {
		o.s.warn("%s: %s is ignored: %s", e.Place(), e.Name, problem)
		return
	}
	o.s.refusals.add(refusal{e.Place(), e.Name, "cannot be applied: " + problem, "correct the value"})
}

// withoutReplaced removes the lines that a parameter replaces. Warren's own keys stay, unless the parameter has them too.
func (o *erlangOverlay) withoutReplaced(lines []conf.Setting, p advanced.Parameter, entries []advanced.Entry) []conf.Setting {
	return slices.DeleteFunc(lines, func(line conf.Setting) bool {
		if !p.Replaces(line.Key) {
			return false
		}
		repeated := slices.ContainsFunc(entries, func(e advanced.Entry) bool { return listOf(e.Key) == listOf(line.Key) })
		if !repeated && !conf.Known(line.Key) {
			return false
		}
		same := slices.ContainsFunc(entries, func(e advanced.Entry) bool { return listOf(e.Key) == listOf(line.Key) && e.Value == line.Value })
		if !same && line.File != imageDefaults {
			o.s.warn("%s: %s has no effect, because %s in %s replaces it, as in RabbitMQ", line.Place(), line.Key, p, p.Place())
		}
		return true
	})
}

// listOf returns the key of the list that an item such as ciphers.1 belongs to. It returns other keys unchanged.
func listOf(key string) string {
	if advanced.Like("*listeners.tcp.* *listeners.ssl.* *.ciphers.* *.versions.* *.[0-9] *.[0-9][0-9]", key) {
		return key[:strings.LastIndexByte(key, '.')]
	}
	return key
}

func linesOf(entries []advanced.Entry) []conf.Setting {
	return xslices.Map(entries, func(e advanced.Entry) conf.Setting { return e.Setting })
}

// applyTuning runs after the lines have been applied.
func (e *erlangState) applyTuning() (errs error) {
	for _, t := range e.tuning {
		errs = errors.Join(errs, t.apply())
	}
	return errs
}

// limitVersions applies Erlang's default TLS versions to RabbitMQ's listeners and connections that have none of their own.
func (e *erlangState) limitVersions(rows table) (errs error) {
	for _, row := range rows {
		if e.versions.Oldest == tls.VersionTLS13 && row.source == "default" && strings.HasSuffix(row.Key(), ".versions.$") && row.Key() != "xmpp.ssl_options.versions.$" {
			errs = errors.Join(errs, row.set("tlsv1.3", "ssl.protocol_version", "ssl.protocol_version"))
		}
	}
	return errs
}

// nameOf returns the Erlang name of the entry that has given a setting its value, or "".
func (e *erlangState) nameOf(row *Setting) string {
	return xslices.Find(e.entries, func(entry advanced.Entry) bool { return entry.Key == row.setAs && entry.Place() == row.source }).Name
}

// checkDefinitionSources reports each source of definitions but the first. RabbitMQ imports them all, and Warren only one.
func (s *Settings) checkDefinitionSources(lines []conf.Setting) {
	const remedy = "put all files in one directory, name that in load_definitions, and remove this key"
	row := s.row("definitions")
	found := row.found(lines)
	inTerms := slices.ContainsFunc(s.erlang.entries, func(e advanced.Entry) bool { return row.reads(e.Key) })
	for _, line := range found {
		problem := "is not imported, because " + row.source + " names other definitions"
		switch {
		case line.Value == found[0].Value || row.source != found[0].Place():
		case inTerms:
			s.refusals.add(refusal{line.Place(), line.Key, problem, remedy})
		default: // earlier releases start with two keys
			s.warn("%s: %s %s; %s", line.Place(), line.Key, problem, remedy)
		}
	}
}

// useErlangNames makes later messages name settings as the operator wrote them. It also warns if a parameter lets guest in from other
// hosts, because advanced.config is easy to overlook.
func (s *Settings) useErlangNames() {
	for _, row := range s.table {
		row.setAs = cmp.Or(s.erlang.nameOf(row), row.setAs)
	}
	if row := s.row("loopback-users"); row.setAs == "rabbit.loopback_users" && !slices.Contains(s.Node.LoopbackUsers, "guest") {
		s.warn("%s: %s lets the user \"guest\" log in from other hosts", row.source, row.setAs)
	}
}
