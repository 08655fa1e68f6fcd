package capture

import (
	"slices"

	"github.com/warrenmq/warren/broker/backup"
	"github.com/warrenmq/warren/broker/queue"
)

// deduplicationRecords returns the backup records for a queue's deduplication state and stored offsets. In a backup, these records
// follow the queue's messages. They share memory with q.
func deduplicationRecords(q *queue.Capture) (records []backup.Record) {
	for _, w := range q.Windows() {
		records = append(records, &backup.Window{ExchangeSerial: w.Exchange, Header: w.Settings.Header, Entries: w.Entries})
	}
	for stamps := range slices.Chunk(q.Stamps(), backup.MaxRecordIDs) {
		records = append(records, &backup.Stamps{Stored: stamps})
	}
	for offsets := range slices.Chunk(q.Offsets, backup.MaxRecordIDs) {
		records = append(records, &backup.Tracking{Offsets: offsets})
	}
	for publishers := range slices.Chunk(q.Publishers, backup.MaxRecordIDs) {
		records = append(records, &backup.Tracking{Publishers: publishers})
	}
	return records
}
