from django.db import migrations

from . import InstallOutbox


class Migration(migrations.Migration):
    dependencies = [("reparto", "0001_outbox")]
    operations = [InstallOutbox()]
