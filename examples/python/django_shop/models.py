from django.db import models


class Order(models.Model):
    id: "models.BigIntegerField[int, int]" = models.BigIntegerField(primary_key=True)
    user_id: "models.BigIntegerField[int, int]" = models.BigIntegerField()
    amount: "models.BigIntegerField[int, int]" = models.BigIntegerField()

    class Meta:
        db_table = "purchase_order"
        managed = False


class Account(models.Model):
    user_id: "models.BigIntegerField[int, int]" = models.BigIntegerField(primary_key=True)
    points: "models.BigIntegerField[int, int]" = models.BigIntegerField()

    class Meta:
        db_table = "account"
        managed = False
