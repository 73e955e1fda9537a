from django.db import migrations

from . import InstallOutbox


class Migration(migrations.Migration):
    dependencies = [("reparto", "0002_manual_tasks")]
    operations = [InstallOutbox()]
