from django.db import migrations

from . import InstallOutbox


class Migration(migrations.Migration):
    dependencies = [("reparto", "0004_typed_signals")]
    operations = [InstallOutbox()]
