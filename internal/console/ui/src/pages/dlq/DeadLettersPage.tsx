import { DownloadIcon, SendIcon } from 'lucide-react';
import { useState } from 'react';
import { apiUrl, change, type Schemas } from '../../api/client';
import { ONCE, useApi } from '../../api/hooks';
import { Action, ActionForm } from '../../components/Action';
import { Card, Empty, Facts } from '../../components/Card';
import { TopicLink } from '../../components/Cells';
import { Checkbox, type Fields } from '../../components/Form';
import { Loaded } from '../../components/Loaded';
import { Page } from '../../components/Page';
import { Badge, Banner } from '../../components/Status';
import { t } from '../../i18n/translate';
import { format } from '../../lib/format';
import { useParam } from '../../lib/location';
import { CursorPager, MESSAGE_COLUMNS, messageKey, MessageTable } from '../messages/MessageTable';

type Message = Schemas['Message'];

export function DeadLettersPage({ group }: { group: string }) {
  const cursor = useParam()('cursor');
  const query = useApi('/topics/{topic}/messages', { topic: '%DLQ%' + group, cursor, limit: 100 }, ONCE);
  const state = useApi('/dlq/{group}', { group });
  const exports = (['csv', 'jsonl'] as const).map((type) => (
    <a key={type} className="button" href={apiUrl(`/dlq/{group}/export.${type}`, { group })} download>
      <DownloadIcon />
      {t('Export {0}', type.toUpperCase())}
    </a>
  ));
  const none = query.error?.status === 404; // the first dead letter creates the topic
  return (
    <Page title={group} parent={['/dlq', 'Dead letters']} actions={!none && exports}>
      {!none && (
        <Loaded query={state}>
          {({ pending, messages }) => (
            <Facts
              headline
              items={[
                ['Not resent', format.count(pending)],
                ['Resent', format.count(messages - pending)],
              ]}
            />
          )}
        </Loaded>
      )}
      <Card>
        {none ? (
          <Empty title="No dead letters" />
        ) : (
          <Loaded query={query}>
            {({ items, next }) => (
              <>
                <Selection key={cursor} group={group} rows={items} resent={state.data?.resent} />
                <CursorPager next={next} />
              </>
            )}
          </Loaded>
        )}
      </Card>
    </Page>
  );
}

function Selection({ group, rows, resent }: { group: string; rows: Message[]; resent?: Schemas['ResentRange'][] }) {
  const [marks, setMarks] = useState<Record<string, boolean>>({});
  const mark = (messages: Message[], on: boolean) =>
    setMarks({ ...marks, ...Object.fromEntries(messages.map((m) => [messageKey(m), on])) });
  const wasResent = (m: Message) =>
    resent?.some((r) => r.broker === m.broker && r.queue === m.queue && r.begin <= m.offset && m.offset < r.end);
  const selected = rows.filter((m) => marks[messageKey(m)]).reverse(); // oldest first
  const repeated = selected.filter(wasResent).length;
  const toggle = (messages: Message[]) => {
    const checked = messages.length > 0 && messages.every((m) => selected.includes(m));
    return { checked, onChange: () => mark(messages, !checked) };
  };
  const resend = async (field: Fields) => {
    const messages = selected.map(({ broker, queue, offset }) => ({ broker, queue, offset }));
    const { count, error, unrecorded } = await change(
      'post',
      '/dlq/{group}/resend',
      { group },
      { messages, toTopic: !!field('toTopic') },
    );
    mark(selected.slice(0, count), false); // a retry sends only the rest
    let outcome = t('Resent {0} of {1}.', count, messages.length);
    if (unrecorded) outcome += ' ' + t('{0} cannot be marked as resent without a current Quorate broker.', unrecorded);
    if (error) throw new Error(`${outcome} ${error}`);
    return outcome;
  };
  const { stored, tag, keys, body } = MESSAGE_COLUMNS;
  return (
    <>
      <div className="toolbar">
        <Checkbox {...toggle(rows.filter((m) => !wasResent(m)))}>
          {t('Select all on this page that were not resent')}
        </Checkbox>
        <Action
          label="Resend"
          needs={['Sub', `Group:${group}`]}
          subject={t('{0} selected', selected.length)}
          icon={SendIcon}
          look="primary"
          disabled={selected.length === 0}
        >
          <ActionForm confirm="Resend" run={resend}>
            <p>{t('Group {0} receives them again. They also stay in this queue until they expire.', group)}</p>
            {repeated > 0 && <Banner tone="warn" title={t('Resent before, and sent again now: {0}', repeated)} />}
            <Checkbox name="toTopic">
              {t('Send to the original topic, where every subscribed group receives them')}
            </Checkbox>
          </ActionForm>
        </Action>
      </div>
      <MessageTable
        rows={rows}
        empty="No dead letters"
        columns={[
          [
            'Select',
            (m) => (
              <span className="checkbox">
                <input type="checkbox" aria-label={`${t('Select')} ${m.keys || m.id}`} {...toggle([m])} />
                {wasResent(m) && <Badge tone="good">{t('Resent')}</Badge>}
              </span>
            ),
            'select',
          ],
          stored,
          ['Original topic', (m) => <TopicLink name={m.originalTopic} />],
          ['Retries', (m) => m.retries, 'number'],
          tag,
          keys,
          body,
        ]}
      />
    </>
  );
}
