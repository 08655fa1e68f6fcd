"""The Celery application of celery_workflow_test.go, set up as docs/use/job-queues.md recommends.

usage: celery_workflow.py    publishes tasks of every kind until its standard input ends

CELERY_BROKER_URL lists the brokers. Each event is a line "EVENT KIND ID" in the file "events" of the directory NOTES.
"""
import itertools
import os
import select
import sys

from amqp.exceptions import MessageNacked
from celery import Celery
from celery.exceptions import Reject
from kombu import Exchange, Queue
from kombu.exceptions import OperationalError

NOTES = os.environ["NOTES"]
UNIQUE_JOBS = {"x-message-deduplication": True, "x-deduplication-scope": "waiting", "x-deduplication-header": "id"}

app = Celery("celery_workflow")
app.conf.update(
    task_queues=[Queue("celery", Exchange("celery"), "celery", queue_arguments=UNIQUE_JOBS)],
    task_acks_late=True, worker_prefetch_multiplier=1, broker_transport_options={"confirm_publish": True},
)


def note(*words):
    with open(os.path.join(NOTES, "events"), "a") as events:
        events.write(" ".join(words) + "\n")


@app.task(bind=True, name="job", max_retries=None)
def job(self, kind):
    if kind == "broken" and not os.path.exists(os.path.join(NOTES, "repaired")):
        note("rejected", kind, self.request.id)
        raise Reject("not repaired yet", requeue=False)
    if kind in ("flaky", "broken") and self.request.retries < 2:  # a replayed task retries at the address of its delivery
        raise self.retry(countdown=0.2 * self.request.retries)
    note("finished", kind, self.request.id)


def publish(number, kind):
    tenant = "quiet" if number % 5 == 0 else "busy"
    try:
        job.apply_async((kind,), task_id=f"task-{number}", countdown=1 if kind == "eta" else None, headers={"tenant": tenant})
    except (OperationalError, MessageNacked) as error:
        print(f"task-{number} is not confirmed: {error!r}", file=sys.stderr)
    else:
        note("confirmed", kind, f"task-{number}")


if __name__ == "__main__":
    publish(0, "plain")  # the loop repeats this task
    for number, kind in enumerate(itertools.cycle(["plain", "flaky", "eta", "broken"])):
        publish(number, kind)
        if select.select([sys.stdin], [], [], 0.1)[0]:
            break
