package erlang

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// RabbitMQ evaluates advanced.config as an expression, so real files have 30 * 60 * 1000, calls and funs.

func isOpaque(term any) bool {
	_, is := term.(Opaque)
	return is
}

// concatenation reads A ++ B, which has the lowest precedence.
func (r *Reader) concatenation() (any, error) {
	left, err := r.operation(additive, func() (any, error) { return r.operation(multiplicative, r.operand) })
	if err != nil || !r.Skip("++") {
		return left, err
	}
	right, err := r.Term()
	return concatenate(left, right), err
}

func concatenate(left, right any) any {
	a, leftIsList := left.(List)
	b, rightIsList := right.(List)
	if leftIsList && rightIsList {
		return slices.Concat(a, b)
	}
	x, leftIsText := Characters(left)
	y, rightIsText := Characters(right)
	switch {
	case leftIsText && rightIsText && len(x)+len(y) <= MaxBytes:
		return String(x + y)
	case leftIsList && rightIsText:
		for _, c := range y {
			a = append(a, Number(strconv.Itoa(int(c))))
		}
		return a
	}
	return Opaque("an improper list or an expression")
}

var (
	additive       = regexp.MustCompile(`^(?:[-+]|bsl\b)`)
	multiplicative = regexp.MustCompile(`^(?:[*/]|div\b|rem\b)`)
)

// operation reads operands that are joined by operators of one precedence.
func (r *Reader) operation(operators *regexp.Regexp, operand func() (any, error)) (any, error) {
	left, err := operand()
	for err == nil {
		if r.space(); strings.HasPrefix(r.rest, "++") {
			break
		}
		operator := r.take(operators)
		if operator == nil {
			break
		}
		var right any
		if right, err = operand(); err == nil {
			left, err = compute(left, operator[0], right)
		}
	}
	return left, err
}

// atomOrCall reads the rest of name(...) or name:function(...), if there is one.
func (r *Reader) atomOrCall(name Atom) (any, error) {
	if r.Skip(":") {
		function, err := r.atom()
		if err := r.closing("(", err); err != nil {
			return nil, err
		}
		name += ":" + function
	} else if !r.Skip("(") {
		return name, nil
	}
	arguments, err := r.items(")", r.Term)
	if err != nil {
		return nil, err
	}
	return r.Call(string(name), arguments), nil
}

var codeToken = regexp.MustCompile(`^(?:[\w@]+|.)`)

// funBody skips the clauses of a fun, up to its "end".
func (r *Reader) funBody() (any, error) {
	for open := 1; open > 0; {
		var err error
		switch r.space(); {
		case r.rest == "":
			err = errEnds
		case r.rest[0] == '\'':
			_, err = r.atom()
		case strings.IndexByte(`"$~`, r.rest[0]) >= 0:
			_, err = r.nested(r.operand)
		case r.take(externalFun) != nil:
		default:
			switch r.take(codeToken)[0] {
			case "begin", "case", "fun", "if", "maybe", "receive", "try":
				open++
			case "end":
				open--
			}
		}
		if err != nil {
			return nil, err
		}
	}
	return Opaque("a fun"), nil
}
