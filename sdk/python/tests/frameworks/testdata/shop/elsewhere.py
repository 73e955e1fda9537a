from django.tasks import task


@task
def größe():
    return "found"
