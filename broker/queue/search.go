package queue

// ScheduledAfter lists up to limit scheduled messages whose number is greater than after, ordered by number.
func (q *Queue) ScheduledAfter(after uint64, limit int) (list []ScheduledItem) {
	if after >= q.LastScheduled() {
		return nil
	}
	page, i := q.schedule.seek(after + 1)
	for _, p := range q.schedule.pages[page:] {
		for ; i < len(p.records); i++ {
			if len(list) == limit {
				return list
			}
			list = append(list, p.records[i].item())
		}
		i = 0
	}
	return list
}
