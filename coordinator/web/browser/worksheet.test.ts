/** The worksheet, against a real cluster and its gateway. */

import { readFileSync } from 'node:fs';

import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, expect, test } from 'vitest';

import { barriers, launch, picture, watch } from './browser';
import { Cluster } from './cluster';

const PATIENT = { timeout: 120_000 };

let cluster: Cluster;
let browser: Browser;
let page: Page;
let wrong: string[];

beforeAll(async () => {
  cluster = await Cluster.start();
  browser = await launch();
  page = await browser.newPage({ viewport: { width: 1280, height: 800 } });
  page.setDefaultTimeout(PATIENT.timeout);
  wrong = watch(page, `http://${cluster.address}/`);
  await page.goto(`http://${cluster.address}/#/sql`);
});

afterAll(async () => {
  await browser?.close();
  await cluster?.end();
});

const click = (name: string) => page.getByRole('button', { name, exact: true }).click();
const texts = (selector: string) => expect.poll(() => page.locator(selector).allInnerTexts(), PATIENT);
const running = () => expect.poll(async () => (await cluster.ask<Record<string, number>>('overview'))['jobs-running'], PATIENT);
const run = async (sql: string) => {
  await page.locator('textarea').fill(sql);
  await page.keyboard.press('Control+Enter');
};

test('a live result updates in place, as a table and a chart, and leads to its job', async () => {
  await click('Run');
  await expect.poll(async () => Number(await page.locator('tbody td').nth(1).innerText()), PATIENT).toBeGreaterThan(12);
  await texts('tbody tr').toHaveLength(6);
  await page.locator('summary', { hasText: 'orders' }).click();
  await texts('.catalog li li li li').toEqual(['shop INT', 'amount INT']);
  expect(await barriers(page)).toEqual([]);
  await click('Chart');
  await expect.poll(() => page.locator('.chart rect').count(), PATIENT).toBe(6);
  await picture(page, 'worksheet', {});
  await page.getByRole('link', { name: /^Job / }).click();
  await texts('h1').toEqual(['collect']);
  await page.goBack();
  await click('Stop');
  await running().toBe(0);
  await click('Plan');
  await texts('.worksheet pre').toEqual([expect.stringContaining('GroupAggregate')]);
});

test('the editor completes names, and marks an error where it is', async () => {
  await page.locator('textarea').fill('SELECT amo');
  await page.getByRole('option', { name: 'amount' }).waitFor();
  await page.keyboard.press('Tab');
  expect(await page.locator('textarea').inputValue()).toBe('SELECT amount');
  await run("SELECT shop,\n  '😀', amout FROM orders");
  await texts('.editor mark').toEqual(['amout']);
  await texts('.mistake').toEqual([expect.stringMatching(/^Line 2: unknown column/)]);
});

test('markup stays text, and the download has no formula', async () => {
  const markup = '<img src=x onerror="alert(1)">';
  await run(`SELECT '${markup}' AS \`=<b>\`, '=1+1' AS f, -5 AS n, CAST(NULL AS INT) AS nothing`);
  await texts('tbody td').toEqual([markup, '=1+1', '-5', 'NULL']);
  const [download] = await Promise.all([page.waitForEvent('download'), click('Download CSV')]);
  const lines = [`\ufeff"'=<b>","f","n","nothing"`, `"<img src=x onerror=""alert(1)"">","'=1+1",-5,`, ''];
  expect(readFileSync(await download.path(), 'utf8').split('\r\n')).toEqual(lines);
  expect(wrong).toEqual([]);
});

test('a reload keeps the tables, and leaves no job behind', async () => {
  await run('SELECT * FROM orders');
  await texts('thead th').toEqual(['shop', 'amount']);
  await page.reload();
  await running().toBe(0);
  await texts('summary').toContain('orders');
});
