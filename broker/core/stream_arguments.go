package core

import (
	"fmt"
	"maps"
	"math"
	"math/big"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/warrenmq/warren/broker/internal/arguments"
	"github.com/warrenmq/warren/broker/policy"
	"github.com/warrenmq/warren/internal/broker/setting"
	"github.com/warrenmq/warren/internal/broker/typed"
)

// queueArguments converts the arguments of a new stream. It logs those that it changes or leaves out, as the protocol cannot warn the client.
func (a StreamAdmin) queueArguments(name string, given map[string]string) (map[string]any, error) {
	args := map[string]any{"x-queue-type": "stream"}
	warn := func(format string, values ...any) {
		a.Session.warnOfArguments(arguments.Queue, name, []string{fmt.Sprintf(format, values...)})
	}
	for _, key := range slices.Sorted(maps.Keys(given)) {
		switch s, value := setting.OfStreamProtocol(key), given[key]; {
		case s == setting.Locator:
			args["x-"+key] = value
		case s == setting.MaxAge:
			age, limited := wholeAge(value)
			if !limited {
				warn("argument max-age %s has no effect, because it is zero", typed.Quote(value))
				continue
			}
			if age != value {
				warn("argument max-age %s is not a whole number; using %s", typed.Quote(value), age)
			}
			args["x-"+key] = age
		case s != nil:
			n, err := cappedInteger(value)
			if err != nil {
				return nil, errorf(PreconditionFailed, "invalid argument for stream '%s': %s %s %v", name, key, typed.Quote(value), err)
			}
			args["x-"+key] = n
		default:
			hint := ""
			if strings.HasPrefix(key, "x-") {
				hint = "; stream clients pass arguments without x-, as in max-age"
			}
			warn("argument %s is not supported and has no effect%s", typed.Quote(key), hint)
		}
	}
	if _, ok := given["stream-filter-size-bytes"]; ok {
		warn("argument stream-filter-size-bytes has no effect, because filters are exact")
	}
	return args, nil
}

// cappedInteger reads a number that may exceed an int64. The .NET and Rust clients have unsigned sizes, whose maximum means no limit.
func cappedInteger(text string) (int64, error) {
	n, err := typed.Integer(text)
	if err == typed.ErrRange && !strings.HasPrefix(strings.TrimSpace(text), "-") {
		return math.MaxInt64, nil
	}
	return n, err
}

var (
	// decimalAge matches a max-age as the .NET client prints it: a floating-point number, in the format of the client's locale.
	decimalAge = regexp.MustCompile(`^(\d{1,30}(?:[.,]\d{1,30})?(?:[eE][-+]?\d{1,2})?)([YMDhms])$`)
	// groupedNumber matches a number whose separator may group thousands.
	groupedNumber = regexp.MustCompile(`^[1-9]\d{0,2}[.,]\d{3}$`)
)

// wholeAge converts a max-age that RabbitMQ accepts from stream clients but cannot apply. In doubt, it keeps messages longer: zero is no
// limit, a fraction of a second is rounded up, and 1.500s is 1500s. Any other text is returned unchanged, for the declaration to validate.
func wholeAge(text string) (age string, limited bool) {
	parts := decimalAge.FindStringSubmatch(text)
	if _, valid := policy.Age(text); valid || parts == nil {
		return text, true
	}
	point := "."
	if groupedNumber.MatchString(parts[1]) {
		point = ""
	}
	count, _ := new(big.Rat).SetString(strings.NewReplacer(".", point, ",", point).Replace(parts[1])) // decimalAge has checked the syntax
	unit, _ := policy.Age("1" + parts[2])
	count.Mul(count, big.NewRat(int64(unit/time.Second), 1))
	seconds, rest := new(big.Int).QuoRem(count.Num(), count.Denom(), new(big.Int))
	seconds.Add(seconds, big.NewInt(int64(rest.Sign())))
	return seconds.String() + "s", seconds.Sign() > 0
}
