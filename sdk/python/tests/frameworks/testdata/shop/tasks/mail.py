from django.tasks import task


@task(queue_name="mail", priority=60)
def send():
    return "sent"
