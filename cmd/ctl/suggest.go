package ctl

import (
	"fmt"
	"slices"
	"strings"

	"github.com/warrenmq/warren/cmd/internal/suggest"
)

// commandSynonyms maps the commands of other tools to ours. A command that the program does not have is not suggested.
var commandSynonyms = map[string]string{
	"get": "consume list_messages", "subscribe": "consume tail", "sub": "consume tail", "receive": "consume", "read": "consume list_messages",
	"browse": "list_messages", "pub": "publish", "send": "publish", "produce": "publish", "watch": "tail", "trace": "tail trace_on",
	"search": "find_message", "route": "explain_route", "why": "doctor", "stuck": "doctor", "diagnose": "doctor", "health": "doctor status",
	"list": "list_queues list_exchanges list_connections", "ls": "list_queues", "info": "status", "logs": "log_tail",
}

// verbSynonyms maps the verbs of other tools to the first words of our commands.
var verbSynonyms = map[string]string{
	"create": "declare add", "new": "declare add", "add": "declare", "declare": "add", "remove": "delete clear", "rm": "delete clear",
	"del": "delete clear", "delete": "clear", "ls": "list", "show": "list", "get": "list",
}

// Suggest returns the warrenctl commands that a user may have meant by a command line that starts with an unknown command.
func Suggest(args []string) []string {
	return suggestCommands(args, append((&Tool{}).commandNames(""), "plugins"))
}

func suggestCommands(args, names []string) []string {
	typed := strings.ToLower(args[0])
	var spellings []string
	for n := min(len(args), 3); n > 0; n-- { // as in "list queues"
		spellings = append(spellings, strings.ToLower(strings.ReplaceAll(strings.Join(args[:n], "_"), "-", "_")))
	}
	for _, spelling := range spellings {
		if found := withVerbs(spelling, names); found != nil {
			return found
		}
	}
	found := slices.DeleteFunc(strings.Fields(commandSynonyms[typed]), func(name string) bool { return !slices.Contains(names, name) })
	if len(args) > 1 {
		if similar := suggest.Similar(typed+"_"+args[1], names); len(similar) > 0 && strings.HasPrefix(similar[0], typed+"_") {
			return similar
		}
	}
	if len(found) == 0 {
		found = suggest.Similar(typed, names)
	}
	if len(found) == 0 && len(args) > 1 {
		found = suggest.Containing(typed+"_"+args[1], names) // as in "queue purge"
	}
	if len(found) == 0 {
		found = suggest.Containing(typed, names)
	}
	return found
}

// withVerbs returns the command that equals typed, apart from a plural ending and a synonym for its first word.
func withVerbs(typed string, names []string) []string {
	verb, noun, hasNoun := strings.Cut(typed, "_")
	candidates := []string{typed, typed + "s", "list_" + typed}
	if hasNoun {
		for other := range strings.FieldsSeq(verbSynonyms[verb]) {
			candidates = append(candidates, other+"_"+noun, other+"_"+noun+"s")
		}
	}
	if i := slices.IndexFunc(candidates, func(name string) bool { return slices.Contains(names, name) }); i >= 0 {
		return []string{candidates[i]}
	}
	return nil
}

// unknown returns the error for a command line that starts with an unknown command.
func (t *Tool) unknown(args []string) error {
	text := fmt.Sprintf("\nCommand '%s' not found. \n", args[0])
	names := append(t.commandNames(""), "help")
	if programOf(t.Program) == 0 {
		names = append(names, "plugins", "completion")
	}
	like := suggestCommands(args, names)
	usage := "\nUsage\n\n" + wrapUsage(t.Program+commonUsage+"<command> [<command options>]") + "\n"
	switch {
	case Knows(args[0]): // a command of another tool
		text += usage + fmt.Sprintf("%s does not have this command. Run 'warrenctl %s'.", t.Program, args[0])
	case len(like) > 0:
		text += fmt.Sprintf("Did you mean %s? \n", suggest.Quote(like))
	default:
		text += usage + fmt.Sprintf("Run '%s help' to list the commands.", t.Program)
	}
	return &failure{code: exitUsage, text: text, bare: true}
}
