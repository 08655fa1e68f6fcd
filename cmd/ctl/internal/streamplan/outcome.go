package streamplan

import (
	"fmt"
	"slices"

	"github.com/warrenmq/warren/internal/objectstore/manifest"
	"github.com/warrenmq/warren/internal/remedy"
	"github.com/warrenmq/warren/internal/xslices"
)

// Outcome describes what happened to one stream.
type Outcome struct {
	VHost    string `json:"vhost"`
	Name     string `json:"name"`
	Manifest string `json:"manifest"`
	manifest.Report
	Restored bool             `json:"restored"`                   // or would be, in a dry run
	Earlier  bool             `json:"already_complete,omitempty"` // an earlier run has restored it
	Error    string           `json:"error,omitempty"`
	Commands []remedy.Command `json:"commands,omitempty"` // those that Error advises
}

// Advise names the command that restores only this stream, with the given flags.
func (o *Outcome) Advise(cluster string, acceptLoss, skipUnreadable bool) {
	c := remedy.Run(remedy.Intended, "restore_streams URL --cluster-id %s --vhost %s --stream %s", cluster, o.VHost, o.Name)
	if acceptLoss {
		c.Args = append(c.Args, "--accept-loss")
	}
	if skipUnreadable {
		c.Args = append(c.Args, "--skip-unreadable")
	}
	o.Commands = []remedy.Command{c}
}

// Describe returns a sentence about the stream, and a line for each irregularity in its offsets.
func (o *Outcome) Describe(dryRun bool) (text string, details []string) {
	name := fmt.Sprintf("stream %q in virtual host %q", o.Name, o.VHost)
	if o.Name == "" {
		name = "the stream of " + o.Manifest
	}
	verb := "Restored"
	if o.Earlier {
		verb = "An earlier run restored"
	} else if dryRun {
		verb = "Would restore"
	}
	text = fmt.Sprintf("%s %s: %d message(s) (%d bytes) from %d object(s), at offsets %d-%d.",
		verb, name, o.Messages, o.BodyBytes, o.Objects, o.FirstOffset, o.LastOffset)
	if !o.Restored {
		text = fmt.Sprintf("Cannot restore %s: %s.", name, o.Error)
	}
	details = slices.Concat(xslices.Map(o.Gaps, manifest.Gap.String), xslices.Map(o.Jumps, manifest.Jump.String))
	for _, key := range o.Superseded {
		details = append(details, key+" is ignored, because another object has replaced some of its offsets")
	}
	return text, details
}
