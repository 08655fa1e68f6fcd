package topology

import (
	"cmp"

	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/errcode"
)

// ownArguments lists the arguments that RabbitMQ lacks, apart from those of deduplication and message groups.
var ownArguments = setting.Arguments(func(s *setting.Setting) bool {
	return s.Level > 0 && s.Argument.Check == setting.ByNode && !s.Argument.NodeLocal
})

// checkOwnArgumentsEquivalent rejects a redeclaration that adds or changes an argument that RabbitMQ lacks, because the change would have
// no effect. A redeclaration may omit such an argument.
func checkOwnArgumentsEquivalent(old, declared *Queue, at uint64) error {
	if err := cmp.Or(checkDeduplicationEquivalent(old, declared), checkGroupKeyEquivalent(old, declared)); err != nil {
		return err
	}
	in := old.inputs(at, nil, nil)
	for _, s := range ownArguments {
		if declared.Arguments[s.Name()] == nil || !in.Reads(s) {
			continue
		}
		if err := checkArgumentEquivalent(s.Name(), queueNamed(old.VHost, old.Name), old.Arguments, declared.Arguments); err != nil {
			return err
		}
	}
	return nil
}

// checkArgumentEquivalent compares the current and redeclared values of one queue or exchange argument.
func checkArgumentEquivalent(name string, r resource, current, declared Arguments) error {
	was, had := current[name]
	is, has := declared[name]
	if name == queueType { // treat a missing x-queue-type as "classic", as RabbitMQ 4 does
		if !had {
			was, had = classic, true
		}
		if !has {
			is, has = classic, true
		}
	}
	switch {
	case had && has:
		if SameValue(was, is) {
			return nil
		}
		return inequivalent(name, r, quoted(is), quoted(was))
	case had == has:
		return nil
	default:
		return inequivalent(name, r, typed(is, has), typed(was, had))
	}
}

// typed formats a value and its type for an error message. It is used when only one of two declarations has an argument.
func typed(v any, present bool) string {
	if !present {
		return "none"
	}
	return "the value " + quoted(v) + " of type '" + FieldType(v) + "'"
}

func inequivalent(name string, r resource, declared, current string) error {
	return errcode.Inequivalent.Wrap(refuse(ErrPreconditionFailed, "inequivalent arg '%s' for %v: received %s but current is %s",
		name, r, declared, current))
}
