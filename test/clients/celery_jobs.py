"""The Celery application of celery_jobs_test.go. Nothing in it is specific to Warren.

usage: celery_jobs.py TENANT COUNT    publishes COUNT tasks

CELERY_BROKER_URL is the broker, and GATE is the address at which a task reports to the test.
"""
import os
import socket
import sys

from celery import Celery

app = Celery("celery_jobs")
app.conf.task_acks_late = True  # by default, a task is acknowledged when it starts, so max-unacked would not count it


@app.task(bind=True, name="job")
def job(self, tenant):
    """Reports that it has started, and runs until the test closes the connection."""
    host, port = os.environ["GATE"].rsplit(":", 1)
    with socket.create_connection((host, int(port))) as gate:
        gate.sendall(f"{tenant} {self.request.id}\n".encode())
        gate.recv(1)


if __name__ == "__main__":
    with app.connection_for_write() as connection:  # without confirms, only an orderly close ensures that the broker has read every task
        for _ in range(int(sys.argv[2])):
            job.apply_async((sys.argv[1],), headers={"tenant": sys.argv[1]}, connection=connection)
