from django.db import migrations

from . import InstallOutbox


class Migration(migrations.Migration):
    dependencies = [("reparto", "0005_unique_tasks")]
    operations = [InstallOutbox()]
