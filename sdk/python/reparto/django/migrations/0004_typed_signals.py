from django.db import migrations

from . import InstallOutbox


class Migration(migrations.Migration):
    dependencies = [("reparto", "0003_typed_durations")]
    operations = [InstallOutbox()]
