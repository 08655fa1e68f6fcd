// Package cmdline detects flags that a command would misinterpret. By default, pflag silently keeps only the last value of a repeated flag,
// and an empty value looks like an omitted flag.
package cmdline

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"github.com/spf13/pflag"
)

// watched wraps a single-valued flag and records whether the flag was repeated with different values.
type watched struct {
	pflag.Value
	given, overridden bool
}

func (w *watched) Set(text string) error {
	before := w.String()
	if err := set(w.Value, text); err != nil {
		return err
	}
	w.overridden = w.overridden || (w.given && w.String() != before)
	w.given = true
	return nil
}

// set sets a flag's value. It ignores spaces around a number or a boolean, and replaces the errors of package strconv with plain ones.
func set(v pflag.Value, text string) error {
	err := setWithCause(v, text)
	if errors.Is(err, strconv.ErrSyntax) && text != strings.TrimSpace(text) {
		err = setWithCause(v, strings.TrimSpace(text))
	}
	number, _ := err.(*strconv.NumError) // a wrapped error already has an explanation
	switch {
	case number == nil:
		return err
	case errors.Is(number, strconv.ErrRange):
		return errors.New("the number is out of range")
	case number.Func == "ParseBool":
		return errors.New("it must be true or false")
	case number.Func == "ParseFloat":
		return errors.New("it must be a number")
	case number.Func == "ParseUint":
		return errors.New("it must be a whole number, 0 or more")
	}
	return errors.New("it must be a whole number")
}

// setWithCause is like v.Set, but returns the error of package strconv where pflag has replaced it with a fixed text.
func setWithCause(v pflag.Value, text string) error {
	err := v.Set(text)
	if err == nil {
		return nil
	}
	bits, _ := strconv.Atoi(strings.TrimLeftFunc(v.Type(), unicode.IsLetter)) // 0 for int and uint, which have no size in their names
	var cause error
	switch err.Error() {
	case "must be true or false":
		_, cause = strconv.ParseBool(text)
	case "must be a number":
		_, cause = strconv.ParseFloat(text, bits)
	case "must be an integer":
		_, cause = strconv.ParseInt(text, 0, bits)
	case "must be a non-negative integer":
		_, cause = strconv.ParseUint(text, 0, bits)
	}
	return cmp.Or(cause, err)
}

// Watch makes flags record conflicting repeated values, which Overridden and Check report later. Call it before parsing. It skips
// list-valued flags, because they are meant to be repeated.
func Watch(flags *pflag.FlagSet) {
	flags.VisitAll(func(f *pflag.Flag) {
		switch f.Value.(type) {
		case pflag.SliceValue, *watched:
		default:
			f.Value = &watched{Value: f.Value}
		}
	})
}

// Overridden returns the names of the flags that were repeated with different values.
func Overridden(flags *pflag.FlagSet) (names []string) {
	flags.Visit(func(f *pflag.Flag) {
		if w, ok := f.Value.(*watched); ok && w.overridden {
			names = append(names, f.Name)
		}
	})
	return names
}

// Check rejects a flag if it was repeated with different values. It also rejects empty values and empty list items, except for the flags in
// mayBeEmpty. The error never includes a value, because the value may be a password.
func Check(flags *pflag.FlagSet, mayBeEmpty ...string) (err error) {
	if names := Overridden(flags); len(names) > 0 {
		return fmt.Errorf("%s was given more than once with different values; it takes only one", spelling(flags.Lookup(names[0])))
	}
	flags.Visit(func(f *pflag.Flag) {
		if isEmpty(f.Value) && !slices.Contains(mayBeEmpty, f.Name) {
			err = fmt.Errorf("%s must not have an empty value; give a value or omit the option", spelling(f))
		}
	})
	return err
}

func isEmpty(v pflag.Value) bool {
	if list, ok := v.(pflag.SliceValue); ok {
		return len(list.GetSlice()) == 0 || slices.Contains(list.GetSlice(), "")
	}
	return v.String() == ""
}

func spelling(f *pflag.Flag) string {
	if f.Shorthand == "" {
		return "--" + f.Name
	}
	return "--" + f.Name + " (-" + f.Shorthand + ")"
}
