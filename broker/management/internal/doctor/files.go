package doctor

import (
	"fmt"
	"slices"
	"time"

	"github.com/warrenmq/warren/internal/health"
)

var fileConditions = map[string]string{
	health.FileAbsent:     "no responding node has the file",
	health.FileUnreadable: "a node cannot read its copy, so check the file's permissions and the disk",
	health.FileCorrupt:    "every copy is corrupt there",
}

// explainUnavailable describes the files of one stream. The list is empty if the caller may not see the stream.
func explainUnavailable(f *Finding, files []health.UnavailableFile) {
	f.Severity, f.Evidence = Critical, []string{"Consumers wait when they reach these messages. Publishers are not affected."}
	f.Remedy = "Put an intact copy of each file into log/streams in the data directory of any replica, under the same name. " +
		"No restart is needed. To continue without the messages, run warrenctl give_up_stream_messages with the stream's name. It needs --force."
	if slices.ContainsFunc(files, func(file health.UnavailableFile) bool { return file.Object != "" }) {
		f.Remedy = "Check that object_store and object_store_endpoint name the location that has the objects. " +
			"Restore each object that is lost under the same key, for example from an earlier version, and check the bucket's lifecycle rules. " +
			"A segment file can replace its object. " + f.Remedy
	}
	addFiles(f, files, func(file *health.UnavailableFile) string {
		if file.Object != "" {
			return fmt.Sprintf("at offsets %s in the object %s: %s", file.OffsetsText(), file.Object, objectConditions[file.Condition])
		}
		return fmt.Sprintf("at offsets %s in %s: %s", file.OffsetsText(), file.File, fileConditions[file.Condition])
	})
}

var objectConditions = map[string]string{
	health.FileAbsent:     "the object is missing, and no responding node has the file",
	health.FileUnreadable: "the object is missing or corrupt, and a node cannot read its file, which may be intact",
	health.FileCorrupt:    "no copy is intact, in the object store or on a responding node",
}

var entryConditions = map[string]string{
	health.FileUnreadable: "a node cannot read its copy, which may be intact",
	health.FileCorrupt:    "every responding node's copy is corrupt",
}

// explainEntries describes the log entries of one queue. The list is empty if the caller may not see the queue.
func explainEntries(f *Finding, entries []health.UnavailableFile) {
	f.Severity = Critical
	f.Evidence = []string{"Consumers wait when they reach these messages. So do the queue's dead-lettering and scheduled messages."}
	f.Remedy = "Check the replicas' disks. Warren reads every copy again each second. " +
		"To continue without the messages, run warrenctl give_up_messages with the queue's name. It needs --force."
	addFiles(f, entries, func(entry *health.UnavailableFile) string {
		return fmt.Sprintf("in log entry %d: %s", entry.LogEntry, entryConditions[entry.Condition])
	})
}

// addFiles adds a line of evidence for each file. The function describe says where the messages are, and why they cannot be read.
func addFiles(f *Finding, files []health.UnavailableFile, describe func(*health.UnavailableFile) string) {
	var waitingFor []string
	for _, file := range files {
		f.VHost, f.Queue, waitingFor = file.VHost, file.Stream, append(waitingFor, file.WaitingFor...)
		text := count(file.Messages, "message") + " " + describe(&file) + "."
		if file.GiveUpAt != 0 {
			text += " Warren gives them up at " + time.UnixMilli(file.GiveUpAt).UTC().Format(time.RFC3339) + "."
		}
		f.Evidence = append(f.Evidence, text)
	}
	if len(files) == health.MaxUnavailableFiles {
		f.Evidence = append(f.Evidence, "There may be more files. Without --force, give_up_stream_messages lists them all.")
	}
	if len(waitingFor) > 0 {
		slices.Sort(waitingFor)
		f.Remedy = "Start " + list(slices.Compact(waitingFor)) + ", which may have an intact copy. Otherwise: " + f.Remedy
	}
}

func explainSetAside(f *Finding, r *health.Report) {
	f.Evidence = []string{fmt.Sprintf("It keeps %s of %.1f MiB in total, named log/streams/*.orphan in its data directory.",
		count(r.SetAsideFiles, "corrupt or unknown file"), float64(r.SetAsideBytes)/(1<<20)), "Its log has their offsets."}
	f.Remedy = "The files may hold the last copy of some messages, so Warren keeps them until a replica has an intact copy. " +
		"Messages that were given up before the upgrade to 0.4.0 was finished can return only from a backup of the stream. " +
		"Delete or move the files when you no longer need them."
}
