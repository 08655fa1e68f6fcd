package ctl

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/warrenmq/warren/broker/tlsfiles"
	"github.com/warrenmq/warren/cmd/ctl/internal/discard"
	"github.com/warrenmq/warren/internal/standby"
	"github.com/warrenmq/warren/internal/standby/pair"
)

// followOptions holds the flags of follow.
type followOptions struct {
	standby.FollowRequest
	passwordFile, ca, ownCA string
	maxLag                  time.Duration
	yes, ifUnpaired         bool
}

func followCommand() *command {
	var o followOptions
	return &command{
		use:     "follow <url>[,<url>...] [--own-url <url>[,<url>...]] [--max-lag <duration>] [--overwrite | --recopy] [--yes]",
		minArgs: 1, maxArgs: 1, section: standbySection, tools: inCtl,
		short: "Makes this cluster the standby of another cluster",
		long: "Give the management URLs of one or more nodes of the primary, or of its load balancer, and a user of the primary " +
			"that has the tag standby. This cluster must be empty. It closes its client connections, and copies the primary's " +
			"definitions, users and messages from then on. standby_status shows the progress.\n\n" +
			"Run the command again, with all options, to change the addresses, the password or --max-lag. " +
			"That does not start a new copy.",
		flags: o.flags,
		run:   func(c *call, args []string) error { return follow(c, &o, args[0]) },
	}
}

func (o *followOptions) flags(f *pflag.FlagSet) {
	f.StringVar(&o.User, "from-username", "", "user of the primary, unless the URL names it (env WARREN_FROM_USERNAME)")
	f.StringVar(&o.passwordFile, "from-password-file", "",
		"file that contains that user's password; the URL or WARREN_FROM_PASSWORD can hold it instead")
	f.StringVar(&o.ca, "from-cacert", "", "PEM file of CA certificates used to verify the primary (default: the system's)")
	f.StringSliceVar(&o.OwnURLs, "own-url", nil,
		"management URLs at which the primary can reach this cluster (default: the addresses of its nodes)")
	f.StringVar(&o.ownCA, "own-cacert", "",
		"PEM file of CA certificates with which the primary verifies this cluster (default: --from-cacert)")
	f.Var((*secondsOrDuration)(&o.maxLag), "max-lag",
		"lag, in seconds or such as 5m, at which the primary blocks publishers; a value below 5s counts as 5s (default: never)")
	f.BoolVar(&o.AllowPlaintext, "allow-plaintext", false,
		"permit http:// URLs of other hosts, which send the password and all messages unencrypted")
	f.BoolVar(&o.Overwrite, "overwrite", false, "replace this cluster's definitions, users and messages with the primary's")
	f.BoolVar(&o.Recopy, "recopy", false, "discard the copies of queues that are held since a forced recovery on the primary, and make them again")
	f.BoolVarP(&o.yes, "yes", "y", false, "do not ask for confirmation of --overwrite or --recopy")
	f.BoolVar(&o.ifUnpaired, "if-unpaired", false, "do nothing if this cluster already has a primary or a standby")
}

// secondsOrDuration is a flag that takes seconds, as the tool's other times do, or a duration with a unit.
type secondsOrDuration time.Duration

func (d *secondsOrDuration) String() string { return time.Duration(*d).String() }
func (*secondsOrDuration) Type() string     { return "duration" }

func (d *secondsOrDuration) Set(text string) error {
	if _, err := strconv.ParseFloat(text, 64); err == nil {
		text += "s"
	}
	parsed, err := time.ParseDuration(text)
	*d = secondsOrDuration(parsed)
	return err
}

// setURLs moves the credentials out of a list of URLs. Its errors quote nothing, because any part of a malformed URL may be a password.
func (o *followOptions) setURLs(list string) error {
	for address := range strings.SplitSeq(list, ",") {
		u, err := url.Parse(address)
		if err != nil || (u.Scheme != "http" && u.Scheme != "https") || u.Host == "" || strings.Contains(u.Path+u.RawQuery+u.Fragment, "@") {
			return &failure{code: exitUsage, text: "Each URL must be a management address of the primary, such as " +
				"https://standby@east.example.org:15671. Percent-encode special characters in a password, including commas."}
		}
		user := u.User.Username()
		password, _ := u.User.Password()
		o.User, o.Password = cmp.Or(o.User, user), cmp.Or(o.Password, password)
		if (user != "" && user != o.User) || (password != "" && password != o.Password) {
			return &failure{code: exitUsage, text: "The URLs and --from-username must not name different users or passwords."}
		}
		u.User = nil
		o.URLs = append(o.URLs, u.String())
	}
	return nil
}

// complete fills in the request from the argument, the files and the environment.
func (o *followOptions) complete(c *call, urls string) (err error) {
	if err := o.setURLs(urls); err != nil {
		return err
	}
	o.User, o.MaxLagSeconds = cmp.Or(o.User, c.env("WARREN_FROM_USERNAME")), o.maxLag.Seconds()
	if o.Password == "" {
		text, err := readFlagFile("from-password-file", o.passwordFile)
		if err != nil {
			return err
		}
		o.Password = cmp.Or(strings.TrimRight(text, "\r\n"), c.env("WARREN_FROM_PASSWORD"))
	}
	switch {
	case o.User == "":
		return misuse("name the primary's user in the URL, or with --from-username.")
	case o.Password == "":
		return misuse("give the user's password with --from-password-file or WARREN_FROM_PASSWORD.")
	case o.maxLag < 0:
		return misuse("--max-lag must not be negative.")
	}
	if o.CACert, err = readFlagFile("from-cacert", o.ca); err != nil {
		return err
	}
	o.OwnCACert, err = readFlagFile("own-cacert", o.ownCA)
	return err
}

// readFlagFile returns the text of the file that a flag names, or "" if it names none.
func readFlagFile(flag, path string) (string, error) {
	if path == "" {
		return "", nil
	}
	text, err := tlsfiles.ReadText(path)
	switch {
	case err != nil:
		return "", &failure{code: exitData, text: fmt.Sprintf("Cannot read --%s: %v", flag, err)}
	case len(text) == 0:
		return "", &failure{code: exitData, text: fmt.Sprintf("The file %s of --%s is empty.", path, flag)}
	}
	return string(text), nil
}

func follow(c *call, o *followOptions, urls string) error {
	if err := o.complete(c, urls); err != nil {
		return err
	}
	s, err := standbyStatus(c.ctx, c)
	if err != nil {
		return err
	}
	if o.ifUnpaired && s.State != standby.Unpaired {
		return printOutcome(c, s, fmt.Sprintf("This cluster already has the role %s. Nothing was changed.", s.Role))
	}
	if o.Overwrite || c.dryRun { // otherwise the node refuses, before anything misleading is printed
		state := pair.State{Peer: pair.Peer{Name: s.PeerName}, Switchover: pair.Switchover{Active: s.State == standby.Switching}}
		state.Role = pair.Role(s.Role)
		if _, err := state.CheckFollow(o.Overwrite); err != nil {
			return outcomeFailure(exitUnavailable, "Nothing was changed: "+err.Error(), &s)
		}
	}
	if o.Overwrite {
		const question = "Replace all definitions, users and messages of this cluster with those of %s?"
		c.out.warn("--overwrite deletes this cluster's definitions, users and messages, and copies the primary's (role: " + s.Role + ")")
		discard.List(c.ctx, c.node.Client, c.out.warn, "--overwrite deletes all messages", true, func(discard.Queue) string { return discard.OnPrimary })
		if s.NeverServed {
			c.out.warn("this deletes the last copy of any messages that the primary has lost; use failback instead, which checks that")
		} else if s.Role == roleFenced {
			c.out.warn("this deletes the messages that the new primary lacks; use failback instead, or save them first with backup --unreplicated")
		}
		if err := c.confirm(o.yes, question, o.URLs[0]); err != nil {
			return err
		}
	} else if o.Recopy {
		discard.List(c.ctx, c.node.Client, c.out.warn, "--recopy deletes the held copies", true, discard.Held(s))
		if err := c.confirm(o.yes, "Discard the held copies, which may have the last copy of messages that %s has lost?", o.URLs[0]); err != nil {
			return err
		}
	}
	if o.maxLag == 0 && s.MaxLagSeconds > 0 {
		c.out.warn("without --max-lag, the pair's maximum lag of " + formatSeconds(s.MaxLagSeconds) + " is removed")
	}
	if o.maxLag > 0 && o.maxLag < standby.MinMaxLag {
		c.out.warn(fmt.Sprintf("--max-lag %v would block the publishers of a healthy pair, so the limit is %v", o.maxLag, standby.MinMaxLag))
		o.MaxLagSeconds = standby.MinMaxLag.Seconds()
	}
	err = c.node.Request(c.ctx, http.MethodPut, standbyPath, o.FollowRequest, &s)
	if warnOfChecks(c.out.warn, s.Checks); err != nil || c.dryRun {
		return err
	}
	return printOutcome(c, s, "This cluster is the standby of "+peerOf(s)+", and refuses clients. standby_status shows the progress.")
}
