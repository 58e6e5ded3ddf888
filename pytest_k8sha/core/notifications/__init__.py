"""Notifications to Slack, DingTalk, WeCom, webhooks and e-mail.

Start with `delivery`.
"""
